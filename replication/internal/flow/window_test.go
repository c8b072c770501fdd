package flow

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// request asks for n tickets of one size.
func request(w *Window, of Class, n, size int) (tickets []*Ticket) {
	for range n {
		tickets = append(tickets, w.Request(of, size, func() {}))
	}
	return tickets
}

func granted(tickets []*Ticket) (n int) {
	for _, t := range tickets {
		if t.Granted() && !t.released {
			n++
		}
	}
	return n
}

func TestStuckClassLeavesRoom(t *testing.T) {
	w := NewWindow(1000, nil)
	stuck := request(w, Class{"stuck", Live}, 200, 10)
	if n := granted(stuck); n != 80 {
		t.Errorf("one class holds %d of 100 places", n)
	}
	if n := granted(request(w, Class{"other", Live}, 200, 10)); n != 16 {
		t.Errorf("the next class got %d of the remaining 20 places", n)
	}
	request(w, Class{"large", Live}, 1, 5000)
	if n := granted(request(w, Class{"last", Backfill}, 2, 10)); n != 1 {
		t.Errorf("a class that holds nothing got %d places in an overfull window", n)
	}
}

// Each class keeps the window busy, and its tickets are released in the order of their grants.
func TestShares(t *testing.T) {
	w := NewWindow(10_000, nil)
	a, b, backlog := Class{"a", Backfill}, Class{"b", Backfill}, Class{"a", Backlog}
	var all []*Ticket
	for _, c := range []Class{a, b, backlog} {
		all = append(all, request(w, c, 100, 100)...)
	}
	served := map[Class]int{}
	for range 30 {
		var running []int
		for i, ticket := range all {
			if ticket.Granted() {
				running = append(running, i)
			}
		}
		for _, i := range running {
			c := all[i].class.Class
			served[c]++
			all[i].Release()
			all[i] = w.Request(c, 100, func() {})
		}
	}
	if diff := max(served[a], served[b]) - min(served[a], served[b]); diff > served[a]/5 || served[backlog] < 3*served[a] {
		t.Errorf("served: %v", served)
	}
	for _, ticket := range all {
		ticket.Release()
		ticket.Release()
	}
	if w.used != 0 || len(w.classes) != 0 || len(w.waiting) != 0 {
		t.Errorf("an unused window keeps %d bytes, %d classes and %d waiting", w.used, len(w.classes), len(w.waiting))
	}
}

func TestAcquire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(100, nil)
		first := w.Request(Class{}, 10, nil)
		first.Resize(100)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := w.Acquire(ctx, Class{}, 10); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("in a full window: %v", err)
		}
		time.AfterFunc(time.Second, first.Release)
		if _, err := w.Acquire(t.Context(), Class{}, 10); err != nil || w.used != 10 {
			t.Errorf("after a release: %v, with %d used", err, w.used)
		}
	})
}

// bottleneck is a network path with an unlimited queue.
type bottleneck struct {
	mu    sync.Mutex
	rate  float64
	trip  time.Duration
	free  time.Time
	bytes atomic.Int64
}

// saturate sends through a window for a while. It returns the used share of the bandwidth in the second
// half, and the queue at the end.
func (b *bottleneck) saturate(d time.Duration, windows ...*Window) (share float64, queue time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for _, w := range windows {
		tasks.Go(func() {
			for ctx.Err() == nil {
				size := w.BatchSize()
				ticket, err := w.Acquire(ctx, Class{Priority: Backfill}, size)
				if err != nil {
					return
				}
				sent := time.Now()
				b.mu.Lock()
				b.free = sent.Add(max(b.free.Sub(sent), 0) + time.Duration(float64(size)/b.rate*float64(time.Second)))
				answered := b.free.Add(b.trip)
				b.mu.Unlock()
				tasks.Go(func() {
					time.Sleep(time.Until(answered))
					b.bytes.Add(int64(size))
					ticket.Delivered(sent)
				})
			}
		})
	}
	time.Sleep(d / 2)
	b.bytes.Store(0)
	<-ctx.Done()
	b.mu.Lock()
	defer b.mu.Unlock()
	return float64(b.bytes.Load()) / b.rate / (d / 2).Seconds(), time.Until(b.free)
}

func newTestWindow() *Window {
	w := NewPathWindow(Bounds{Min: 32 << 10, Initial: 128 << 10, Queue: 150 * time.Millisecond}, nil)
	w.SetMax(1 << 30)
	return w
}

func TestWindowFollowsThePath(t *testing.T) {
	const ms = time.Millisecond
	type stage struct {
		rate float64
		trip time.Duration
	}
	for name, stages := range map[string][]stage{
		"slow":           {{100e3, 80 * ms}},
		"fast and long":  {{100e6, 200 * ms}},
		"short":          {{10e6, ms}},
		"becomes slower": {{5e6, 80 * ms}, {300e3, 80 * ms}},
		"becomes faster": {{300e3, 80 * ms}, {20e6, 80 * ms}},
		"becomes longer": {{10e6, ms}, {10e6, 300 * ms}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestWindow()
				for _, s := range stages {
					b := bottleneck{rate: s.rate, trip: s.trip}
					if share, queue := b.saturate(40*time.Second, w); share < 0.9 || queue > 600*ms {
						t.Errorf("%+v: %.2f of the bandwidth, with a queue of %v", s, share, queue)
					}
				}
			})
		})
	}
}

func TestSendersShareAPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := bottleneck{rate: 1e6, trip: 80 * time.Millisecond}
		if share, queue := b.saturate(5*time.Minute, newTestWindow(), newTestWindow(), newTestWindow()); share < 0.9 || queue > 800*time.Millisecond {
			t.Errorf("%.2f of the bandwidth, with a queue of %v", share, queue)
		}
	})
}

func TestWindowIsBoundedAndForgetsWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, b := newTestWindow(), bottleneck{rate: 1e9, trip: 200 * time.Millisecond}
		w.SetMax(4 << 20)
		if b.saturate(10*time.Second, w); w.limit != 4<<20 {
			t.Errorf("the limit is %d on a fast path", w.limit)
		}
		time.Sleep(idleAfter)
		if w.Request(Class{}, 1, nil); w.limit != w.path.Initial {
			t.Errorf("the limit is %d after an idle time", w.limit)
		}
	})
}
