package main

import (
	"context"

	"github.com/roundtabledb/roundtable/cmd/bench"
)

// halfLoad is half of what the region does at most.
func (l *lab) halfLoad(ctx context.Context, o bench.Options) (float64, error) {
	l.progress.say("find out what half load is")
	o.Clients = []int{64}
	results, err := bench.Run(ctx, o)
	if err != nil {
		return 0, err
	}
	return results[0].PerSecond / 2, nil
}
