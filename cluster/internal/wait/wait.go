// Package wait provides the interruptible pause that a node's background loops share.
package wait

import (
	"context"
	"time"
)

// For returns when changed fires, d has passed or ctx ends. changed may be nil.
func For(ctx context.Context, changed <-chan struct{}, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
	}
}
