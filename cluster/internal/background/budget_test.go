package background

import (
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestShare(t *testing.T) {
	const slice, period = 300 * time.Microsecond, 10 * time.Second
	for name, c := range map[string]struct {
		processors, workers int
		urgency             float64
		// late is how long a worker waits for a processor after a pause.
		late time.Duration
		want float64
	}{
		"one worker":       {processors: 1, workers: 1, want: 1.0 / 16},
		"is shared":        {processors: 1, workers: 4, want: 1.0 / 16},
		"per processor":    {processors: 8, workers: 4, want: 0.5},
		"with urgency":     {processors: 1, workers: 2, urgency: 0.5, want: 0.25},
		"at full urgency":  {processors: 1, workers: 2, urgency: 1, want: 2},
		"a saturated node": {processors: 1, workers: 1, late: 20 * time.Millisecond, want: 1.0 / 16},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, began := &Budget{processors: float64(c.processors)}, time.Now()
				var slices atomic.Int64
				var workers sync.WaitGroup
				for range c.workers {
					pause := b.Start()
					if c.late > 0 {
						pause = func(urgency float64) {
							if d := b.charge(slice, urgency); d > 0 {
								time.Sleep(d + c.late)
							}
						}
					}
					workers.Go(func() {
						for ; time.Since(began) < period; slices.Add(1) {
							time.Sleep(slice)
							pause(c.urgency)
						}
					})
				}
				workers.Wait()
				if got := float64(slices.Load()) * slice.Seconds() / period.Seconds(); math.Abs(got/c.want-1) > 0.02 {
					t.Errorf("the work took %.4f processors, want %.4f", got, c.want)
				}
			})
		})
	}
}
