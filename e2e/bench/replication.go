package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// Goal 5: three regions at half load; a write is seen in the others, beyond the
// delay of the network, 10 ms after it was acknowledged (p50), 100 ms (p99).

const (
	// wanDelay is how long bytes take from region to region, one way.
	wanDelay = 40 * time.Millisecond
	// lagTime is for how long writes are followed in each round.
	lagTime = 10 * time.Second
	// foregroundWindow is how long clients are measured at a time beside background work.
	foregroundWindow = 3 * time.Second
	// drainPatience bounds the drain.
	drainPatience = 15 * time.Minute
	// foregroundKeys are few, so that filling them costs nothing.
	foregroundKeys = 1000
)

func durationOfReplication(l *lab) time.Duration {
	return 20*time.Second + time.Duration(l.rounds)*(l.scaled(lagTime)+2*time.Second)
}

func measureReplication(ctx context.Context, l *lab) error {
	w, err := l.startWorld(ctx, wanDelay, worldRegions)
	if err != nil {
		return err
	}
	if err := w.createGlobalTable(ctx, table); err != nil {
		return err
	}
	if err := w.findHalfLoad(ctx, l); err != nil {
		return err
	}
	return w.lag(ctx, l)
}

// everywhereAtOnce runs a workload in all regions at the same time. A rate of 0
// is as much as goes.
func (w *world) everywhereAtOnce(ctx context.Context, l *lab, rate float64, duration time.Duration) ([]load.Sample, error) {
	all := make([]load.Sample, len(w.ends))
	errs := make([]error, len(w.ends))
	var wg sync.WaitGroup
	for i, e := range w.ends {
		wg.Go(func() { all[i], errs[i] = foreground(ctx, l, e, rate, duration) })
	}
	wg.Wait()
	return all, errors.Join(errs...)
}

func (w *world) findHalfLoad(ctx context.Context, l *lab) error {
	l.progress.say("find out what half load is")
	all, err := w.everywhereAtOnce(ctx, l, 0, l.duration)
	if err != nil {
		return err
	}
	var sum float64
	for _, s := range all {
		sum += s.PerSecond
	}
	w.rate = sum / float64(len(all)) / 2
	return w.awaitDrained(ctx, l)
}

// lag follows writes from the first region to the others.
func (w *world) lag(ctx context.Context, l *lab) error {
	var p50, p99 []float64
	var note string
	for n := range l.rounds {
		l.progress.say("round %d of %d: follow writes from region to region at half load, %.0f/s each", n+1, l.rounds, w.rate)
		probing, stop := context.WithCancel(ctx)
		lags := w.probe(probing)
		_, err := w.everywhereAtOnce(ctx, l, w.rate, l.scaled(lagTime))
		stop()
		seen, failed := lags()
		if err != nil {
			return err
		}
		if seen.TotalCount() == 0 {
			return errors.Join(errors.New("no write was followed to its end"), failed)
		}
		if failed != nil {
			note = fmt.Sprintf("some writes could not be followed, one of them because of: %v", failed)
		}
		p50 = append(p50, float64(seen.ValueAtQuantile(50))/1e3)
		p99 = append(p99, float64(seen.ValueAtQuantile(99))/1e3)
	}
	what := fmt.Sprintf("lag above the network's delay, %.0f writes/s in each of three regions", w.rate)
	for _, row := range []judge.Row{
		judge.Alone(l.goal, what+": p50", "ms", p50, judge.Below(10)),
		judge.Alone(l.goal, what+": p99", "ms", p99, judge.Below(100)),
	} {
		if note != "" {
			row = row.With("%s", note)
		}
		l.tell(l.noteScale(row))
	}
	return nil
}

// probers follow writes at the same time.
const probers = 8

// probe writes items in the first region and looks for them in another, until
// ctx ends. What it returns waits for that, and returns the lags in µs.
func (w *world) probe(ctx context.Context) func() (*hdrhistogram.Histogram, error) {
	var mu sync.Mutex
	seen := hdrhistogram.New(1, time.Minute.Microseconds(), 3)
	var failed error
	var number atomic.Int64
	var wg sync.WaitGroup
	for n := range probers {
		to := 1 + n%(len(w.ends)-1)
		wg.Go(func() {
			from, at := w.ends[0].items(0), w.ends[to].items(0)
			for ctx.Err() == nil {
				key := fmt.Sprintf("probe-%d-%d", n, number.Add(1))
				lag, err := follow(ctx, from, at, key)
				mu.Lock()
				if err == nil {
					_ = seen.RecordValue(min(max(1, (lag-wanDelay).Microseconds()), time.Minute.Microseconds()))
				} else if ctx.Err() == nil && failed == nil {
					failed = err
				}
				mu.Unlock()
				if err != nil {
					loop.Sleep(ctx, 100*time.Millisecond)
				}
			}
		})
	}
	return func() (*hdrhistogram.Histogram, error) {
		wg.Wait()
		return seen, failed
	}
}

// follow is how long after a write was acknowledged it is read elsewhere.
func follow(ctx context.Context, from, at *items, key string) (time.Duration, error) {
	if err := from.put(ctx, key, "here"); err != nil {
		return 0, err
	}
	begin := time.Now()
	loop.Sleep(ctx, wanDelay*3/4) // it cannot be there yet
	for {
		value, err := at.get(ctx, key)
		if err == nil && value != "" {
			return time.Since(begin), nil
		}
		if time.Since(begin) > time.Minute {
			return 0, errors.Join(fmt.Errorf("%s is not there after a minute", key), err)
		}
		if !loop.Sleep(ctx, time.Millisecond) {
			return 0, ctx.Err()
		}
	}
}

// pending is how many changes of the first region another has not acknowledged.
func (w *world) pending(ctx context.Context, region string) (uint64, error) {
	s, err := w.regions[0].Nodes[0].Status(ctx)
	if err != nil {
		return 0, err
	}
	for _, r := range s.Replication {
		if r.Region == region {
			return r.Pending, nil
		}
	}
	return 0, fmt.Errorf("the status of %s says nothing of %s", s.Region, region)
}

// awaitDrained waits until all regions have everything.
func (w *world) awaitDrained(ctx context.Context, l *lab) error {
	for _, e := range w.ends[1:] {
		if err := w.awaitPending(ctx, l, e.region); err != nil {
			return err
		}
	}
	return nil
}

// awaitPending waits until a region has everything of the first.
func (w *world) awaitPending(ctx context.Context, l *lab, region string) error {
	ctx, cancel := context.WithTimeout(ctx, drainPatience)
	defer cancel()
	for {
		n, err := w.pending(ctx, region)
		if err == nil && n == 0 {
			return nil
		}
		for _, r := range w.regions {
			if ended := r.Ended(); ended != nil {
				return ended
			}
		}
		l.progress.tick("wait until %s has %d changes more", region, n)
		if !loop.Sleep(ctx, 100*time.Millisecond) {
			return errors.Join(fmt.Errorf("%s does not catch up: %d changes are pending", region, n), err)
		}
	}
}
