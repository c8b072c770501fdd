//go:build !linux

package main

import (
	"context"

	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// newConnector returns nil, so each new connection gets a goroutine.
func newConnector(context.Context, func(int) (load.Client, error)) (connector, error) {
	return nil, nil
}
