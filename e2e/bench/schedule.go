package main

import (
	"cmp"
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/bench"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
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
	return atRateDuring(ctx, rate, servers, open, func() { loop.Sleep(ctx, d) })
}

// atRateDuring is atRate until work returns.
func atRateDuring(ctx context.Context, rate float64, servers []int, open func(int) (load.Client, error), work func()) load.Sample {
	cpu, ticks, began := bench.CPU(servers...), readCPUTicks(), time.Now()
	stop := steadily(ctx, rate, scheduledClients, open)
	work()
	s := stop()
	s.Busy = readCPUTicks().busySince(ticks)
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
					if !loop.Sleep(running, early) {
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

// openLoop starts requests on schedule and returns their median latency in ms. Clients in a closed
// loop would fall into step with the leader's batches and never wait for one.
func openLoop(ctx context.Context, rate int, duration time.Duration, request func(key string) error) (float64, error) {
	interval := time.Second / time.Duration(rate)
	latencies := make([]float64, max(1, duration/interval))
	errs := make([]error, len(latencies))
	var requests sync.WaitGroup
	begin := time.Now()
	for i := range latencies {
		due := begin.Add(time.Duration(i) * interval)
		loop.Sleep(ctx, time.Until(due))
		requests.Go(func() {
			errs[i] = request(strconv.Itoa(i % failoverKeys))
			latencies[i] = time.Since(due).Seconds() * 1e3
		})
	}
	requests.Wait()
	return judge.Median(latencies), cmp.Or(errs...)
}
