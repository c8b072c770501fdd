package background

import (
	"context"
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
		cpus, workers int
		urgency       float64
		// late is how long a worker waits for a processor after a pause.
		late time.Duration
		want float64
	}{
		"one worker":       {cpus: 1, workers: 1, want: 1.0 / 16},
		"is shared":        {cpus: 1, workers: 4, want: 1.0 / 16},
		"per processor":    {cpus: 8, workers: 4, want: 0.5},
		"with urgency":     {cpus: 1, workers: 2, urgency: 0.5, want: 0.25},
		"at full urgency":  {cpus: 1, workers: 2, urgency: 1, want: 2},
		"a saturated node": {cpus: 1, workers: 1, late: 20 * time.Millisecond, want: 1.0 / 16},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, began := NewBudget(Options{CPUs: c.cpus}), time.Now()
				var slices atomic.Int64
				var workers sync.WaitGroup
				for range c.workers {
					pause := b.StartCompaction(t.Context())
					if c.late > 0 {
						pause = func(urgency float64) {
							if d := b.Charge(Compaction, slice, urgency); d > 0 {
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

// use runs so many workers of each class for a while, and returns the processors that each class took.
func use(t *testing.T, b *Budget, workers map[Class]int) map[Class]float64 {
	const slice, warmUp, period = time.Millisecond, 2 * time.Second, 5 * time.Second
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for c, count := range workers {
		for range count {
			running.Go(func() {
				for pause := b.Start(ctx, c, LocalSlice); pause() == nil; {
					time.Sleep(slice)
				}
			})
		}
	}
	time.Sleep(warmUp)
	before := b.Stats()
	time.Sleep(period)
	took := map[Class]float64{}
	for c, s := range b.Stats() {
		took[Class(c)] = (s.Worked - before[c].Worked).Seconds() / period.Seconds()
	}
	return took
}

func TestClassesDivideOneBudget(t *testing.T) {
	for name, c := range map[string]struct {
		busy    bool
		workers map[Class]int
		want    map[Class]float64
	}{
		"one class":       {true, map[Class]int{Indexes: 1}, map[Class]float64{Indexes: 0.25}},
		"many partitions": {true, map[Class]int{Indexes: 32}, map[Class]float64{Indexes: 0.25}},
		"none starves": {
			true, map[Class]int{Expiry: 32, Jobs: 4, Compaction: 2, Integrity: 1},
			map[Class]float64{Expiry: 0.0625, Jobs: 0.0625, Compaction: 0.0625, Integrity: 0.0625},
		},
		"a split": {true, map[Class]int{Splits: 1}, map[Class]float64{Splits: 0.5}},
		"idle":    {false, map[Class]int{Jobs: 2, Indexes: 3, Integrity: 2}, map[Class]float64{Jobs: 2, Indexes: 3, Integrity: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := NewBudget(Options{CPUs: 4})
				if c.busy {
					b.NoteBusy(time.Hour)
				}
				got := use(t, b, c.workers)
				for class, want := range c.want {
					if math.Abs(got[class]/want-1) > 0.05 {
						t.Errorf("%s took %.4f processors, want %.4f", classes[class].name, got[class], want)
					}
				}
			})
		})
	}
}

func TestWorkYieldsOnlyToClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const paced = 80*time.Millisecond - lateCredit
		var requests uint64
		var took time.Duration
		b := NewBudget(Options{CPUs: 2, Requests: func() uint64 { return requests }, RequestTime: func() time.Duration { return took }})
		for _, step := range []struct {
			requests    uint64
			took, pause time.Duration
		}{{3*BusyRate - 1, time.Second, 0}, {3 * BusyRate, 0, paced}, {1, 3 * time.Second, paced}, {1, 0, 0}} {
			requests, took = requests+step.requests, took+step.took
			time.Sleep(3 * time.Second)
			if got := b.Charge(Expiry, 10*time.Millisecond, 0); got != step.pause {
				t.Errorf("after %d requests in %v: a pause of %v, want %v", step.requests, step.took, got, step.pause)
			}
		}
	})
}

// The part of a pause that is canceled, or that the end of the load forgives, is not waited for.
func TestPauseEndsEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(Options{CPUs: 2})
		b.NoteBusy(2 * time.Second)
		b.Charge(Expiry, time.Hour, 0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		pause, began := b.Start(ctx, Expiry, LocalSlice), time.Now()
		time.Sleep(time.Millisecond)
		if err := pause(); err == nil || time.Since(began) != time.Second {
			t.Errorf("a canceled pause took %v: %v", time.Since(began), err)
		}
		time.Sleep(time.Second)
		b.Charge(Expiry, time.Millisecond, 0)
		b.NoteBusy(time.Hour)
		if pause := b.Charge(Expiry, time.Millisecond, 0); pause != 0 {
			t.Errorf("a pause of %v after the node was idle", pause)
		}
		if got, want := b.Stats()[Expiry], (Stats{"expiry", time.Hour + 3*time.Millisecond, 2 * time.Second}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

// An embedded node goes on compacting while it stops, and its host shares the budget.
func TestCanceledWorkLeavesNoDebt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(Options{CPUs: 2})
		ctx, cancel := context.WithCancel(t.Context())
		pause := b.StartCompaction(ctx)
		cancel()
		for range 1000 {
			time.Sleep(time.Millisecond)
			pause(0)
		}
		if rest := b.Charge(Compaction, time.Millisecond, 0); rest != 0 {
			t.Errorf("another compaction has to pause for %v", rest)
		}
	})
}

func TestClassInheritsUrgencyWhileItIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(Options{CPUs: 1})
		b.NoteBusy(time.Hour)
		first := b.Charge(Expiry, time.Second, 0.5)
		if got := b.Charge(Expiry, time.Second, 0) - first; got != 4*time.Second {
			t.Errorf("beside urgent work, a second of work costs %v", got)
		}
		time.Sleep(time.Minute)
		if got := b.Charge(Expiry, time.Second, 0) + lateCredit; got != 16*time.Second {
			t.Errorf("after urgent work, a second of work costs %v", got)
		}
	})
}
