package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cmd/bench"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
)

// recorder collects latencies for as long as some background work takes. Percentiles of fixed
// windows would hide a stall that affects few of them.
type recorder struct {
	mu      sync.Mutex
	micros  *hdrhistogram.Histogram
	failure load.Sample
}

func newRecorder() *recorder {
	return &recorder{micros: hdrhistogram.New(1, time.Hour.Microseconds(), 3)}
}

// record counts the time of a failed operation too, so that failures do not improve a percentile.
func (r *recorder) record(took time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = r.micros.RecordValue(min(took, time.Hour).Microseconds()) // within the range
	if err != nil {
		r.failure.Errors++
		r.failure.First = cmp.Or(r.failure.First, err)
	}
}

// sample is for when nothing records any more.
func (r *recorder) sample() load.Sample {
	s := r.failure
	s.P50, s.P99 = float64(r.micros.ValueAtQuantile(50))/1e3, float64(r.micros.ValueAtQuantile(99))/1e3
	s.P999 = float64(r.micros.ValueAtQuantile(99.9)) / 1e3
	return s
}

// putSteadily puts items on a fixed schedule until stop is called.
func (e *endpoints) putSteadily(ctx context.Context, rate float64) (stop func() load.Sample) {
	return steadily(ctx, rate, 32, e.callers(func(c *caller) (string, func([]byte) error) {
		c.put(table, peer.Key(rand.Uint64N(foregroundKeys)))
		return "PutItem", anything
	}))
}

// awaitIdle waits for the compactions that a fill has left, for two minutes at most. They would
// lower the next measurement, and any rate that is derived from it.
func (e *endpoints) awaitIdle(ctx context.Context, l *lab) {
	const idleShare = 0.3
	for range 120 {
		before := bench.CPU(e.processes...)
		if !duty.Sleep(ctx, time.Second) || (bench.CPU(e.processes...)-before).Seconds() < idleShare {
			return
		}
		l.progress.tick("%s: wait for compactions", e.name)
	}
	l.progress.say("%s is still busy; measuring anyway", e.name)
}

// awaitCompactions also waits until the servers stop writing. A compaction that is paced, or waits
// for the disk, uses too little CPU time for awaitIdle.
func (e *endpoints) awaitCompactions(ctx context.Context, l *lab) {
	for ctx.Err() == nil {
		before := bytesWritten(e.processes)
		e.awaitIdle(ctx, l)
		if bytesWritten(e.processes)-before <= 1<<20 {
			return
		}
		l.progress.tick("%s: wait for compactions", e.name)
	}
}

// reuseClients keeps clients open between calls of atRate. The TLS handshakes of new ones would be the
// slowest requests of a measurement.
func reuseClients(open func(int) (load.Client, error)) (reuse func(int) (load.Client, error), closeAll func()) {
	kept := make([]load.Client, scheduledClients)
	reuse = func(n int) (load.Client, error) {
		if kept[n] == nil {
			c, err := open(n)
			if err != nil {
				return nil, err
			}
			kept[n] = c
		}
		return load.Func(kept[n].Do), nil
	}
	return reuse, func() {
		for _, c := range kept {
			if c != nil {
				c.Close()
			}
		}
	}
}

// scheduledClients bounds the requests in flight of atRate.
const scheduledClients = 256

// atRate measures requests on a fixed schedule. The sample has the rate that was achieved.
func atRate(ctx context.Context, rate float64, d time.Duration, servers []int, open func(int) (load.Client, error)) load.Sample {
	return atRateDuring(ctx, rate, servers, open, func() { duty.Sleep(ctx, d) })
}

// atRateDuring is atRate until work returns.
func atRateDuring(ctx context.Context, rate float64, servers []int, open func(int) (load.Client, error), work func()) load.Sample {
	cpu, began := bench.CPU(servers...), time.Now()
	stop := steadily(ctx, rate, scheduledClients, open)
	work()
	s := stop()
	s.ServerCPU = float64((bench.CPU(servers...) - cpu).Microseconds()) / max(1, s.PerSecond*time.Since(began).Seconds())
	return s
}

// steadily makes requests on a fixed schedule until stop is called. One that has to wait for a free
// client counts from its scheduled time.
func steadily(ctx context.Context, rate float64, concurrency int, open func(int) (load.Client, error)) (stop func() load.Sample) {
	running, cancel := context.WithCancel(ctx)
	r, begin := newRecorder(), time.Now()
	var scheduled atomic.Int64
	var clients sync.WaitGroup
	for n := range concurrency {
		clients.Go(func() {
			c, err := open(n)
			if err != nil {
				r.record(0, err)
				return
			}
			defer c.Close()
			for running.Err() == nil {
				due := begin.Add(time.Duration(float64(scheduled.Add(1)) / rate * float64(time.Second)))
				if early := time.Until(due); early > 0 {
					if !duty.Sleep(running, early) {
						return
					}
					due = time.Now() // a late timer is not the server's latency
				}
				err := c.Do(ctx)
				r.record(time.Since(due), err)
			}
		})
	}
	return func() load.Sample {
		cancel()
		clients.Wait()
		s := r.sample()
		s.PerSecond = float64(r.micros.TotalCount()-s.Errors) / time.Since(begin).Seconds()
		return s
	}
}

// lagWrite is an item whose arrival in the other region is awaited.
type lagWrite struct {
	key          string
	acknowledged time.Time
}

// sampleLag writes 20 new items a second to the other table until stop is called, whether or not
// earlier ones have arrived. The lag lasts from a write's acknowledgement until it and all earlier
// ones can be read in the other region, so it includes the network's delay.
func sampleLag(ctx context.Context, from, to endpoints, prefix string) (stop func() load.Sample) {
	running, cancel := context.WithCancel(ctx)
	reading, giveUp := context.WithCancel(ctx)
	r, written := newRecorder(), make(chan lagWrite, 1<<16)
	var both sync.WaitGroup
	both.Go(func() {
		defer close(written)
		c, err := from.wire(0)
		if err != nil {
			r.record(0, err)
			return
		}
		defer c.Close()
		for n := 0; len(written) < cap(written) && duty.Sleep(running, 50*time.Millisecond); n++ {
			key := fmt.Sprintf(`{"pk":{"S":"%s-%d"}}`, prefix, n)
			if _, err := c.Call(ctx, "PutItem", fmt.Appendf(nil, `{"TableName":%q,"Item":%s}`, otherTable, key)); err != nil {
				r.record(0, err)
				continue
			}
			written <- lagWrite{key, time.Now()}
		}
	})
	both.Go(func() { awaitWrites(reading, to, written, r) })
	return func() load.Sample {
		cancel()
		defer time.AfterFunc(10*time.Second, giveUp).Stop()
		both.Wait()
		giveUp()
		return r.sample()
	}
}

func awaitWrites(ctx context.Context, e endpoints, written <-chan lagWrite, r *recorder) {
	c, err := e.wire(0)
	if err != nil {
		r.record(0, err)
		return
	}
	defer c.Close()
	for w := range written {
		request := fmt.Appendf(nil, `{"TableName":%q,"Key":%s}`, otherTable, w.key)
		duty.Sleep(ctx, wanDelay-time.Since(w.acknowledged))
		for {
			answer, err := c.Call(ctx, "GetItem", request)
			if err != nil || bytes.Contains(answer, []byte(`"Item"`)) {
				r.record(time.Since(w.acknowledged), err)
				break
			}
			duty.Sleep(ctx, 10*time.Millisecond)
		}
	}
}
