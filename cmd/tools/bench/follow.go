package bench

import (
	"context"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/roundtabledb/roundtable/cmd/tools/bench/sdk"
)

// follow reads the stream of a variant's table, if it has one, until the returned function is called. That function
// returns the reader's lag while m was measuring.
func (b *bench) follow(ctx context.Context, v variant, m *meter) func() (*hdrhistogram.Histogram, error) {
	if !b.Stream {
		return func() (*hdrhistogram.Histogram, error) { return nil, nil }
	}
	ctx, stop := context.WithCancel(ctx)
	o := b.wire(0)
	o.Table = b.table(b.Workloads[v.workload].Sorted())
	lags := hdrhistogram.New(1, time.Minute.Microseconds(), 3)
	var err error
	var following sync.WaitGroup
	following.Go(func() {
		err = sdk.Follow(ctx, o, func(lag time.Duration) {
			if m.measuring.Load() {
				_ = lags.RecordValue(min(max(1, lag.Microseconds()), time.Minute.Microseconds()))
			}
		})
	})
	return func() (*hdrhistogram.Histogram, error) {
		stop()
		following.Wait()
		return lags, err
	}
}
