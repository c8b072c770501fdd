package loop

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitEndsAtTheFirstEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start, wake := time.Now(), make(chan struct{}, 1)
		Signal(wake)
		Signal(wake)
		if !Wait(ctx, time.Hour, wake) || !Wait(ctx, time.Second, wake) || time.Since(start) != time.Second {
			t.Errorf("a merged signal and a timer of 1s took %v", time.Since(start))
		}
		if Sleep(ctx, time.Hour) || time.Since(start) != time.Minute {
			t.Errorf("a sleep past the deadline of 1m ended after %v", time.Since(start))
		}
	})
}

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	b := Backoff{Min: time.Second, Max: 10 * time.Second}
	for range 2 {
		want := b.Min
		for retry := range 200 {
			if got := b.Next(); got > want || got < want*3/4 {
				t.Fatalf("delay %d = %v, want %v or up to a quarter less", retry, got, want)
			}
			want = min(2*want, b.Max)
		}
		b.Reset()
	}
}

func TestWorkersOfOneKeyNeverOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ws Workers[string, int]
		var running, started atomic.Int32
		sync := func(keys ...string) {
			ws.Sync(t.Context(), slices.Values(keys), func(ctx context.Context, _ string) {
				started.Add(1)
				if running.Add(1) > 1 {
					t.Error("two workers of one key run")
				}
				<-ctx.Done()
				time.Sleep(time.Second)
				running.Add(-1)
			})
			synctest.Wait()
		}
		sync("a")
		sync("a")
		sync()
		if _, ok := ws.Get("a"); ok || len(ws.All()) > 0 {
			t.Error("a stopped worker is listed")
		}
		sync("a")
		time.Sleep(time.Minute)
		if _, ok := ws.Get("a"); !ok || started.Load() != 2 || running.Load() != 1 {
			t.Errorf("listed %v, started %d, running %d; want true, 2, 1", ok, started.Load(), running.Load())
		}
		sync()
		ws.Wait()
		if running.Load() != 0 || len(ws.newest) != 0 {
			t.Error("a worker is left after Wait")
		}
	})
}

func TestWorkerThatReturnsCanStartAgain(t *testing.T) {
	var ws Workers[string, int]
	for i := range 2 {
		if !ws.Start(t.Context(), "a", i, func(context.Context) {}) {
			t.Fatalf("start %d was refused", i)
		}
		ws.Wait()
	}
}

func TestLoopsEndWithTheirContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limited := func() context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
			t.Cleanup(cancel)
			return ctx
		}
		var ticks, changes, polls int
		for range Ticks(limited(), time.Second) {
			ticks++
			time.Sleep(900 * time.Millisecond)
		}
		changed := make(chan struct{})
		for range Changes(limited(), func() <-chan struct{} { return changed }) {
			if changes++; changes == 1 { // a change during the loop's body
				close(changed)
				changed = make(chan struct{})
			}
		}
		err := Poll(limited(), time.Second, func() (bool, error) { polls++; return false, nil })
		if ticks != 3 || changes != 2 || polls != 4 || err != context.DeadlineExceeded {
			t.Errorf("%d ticks, %d changes, %d polls, %v; want 3, 2, 4 and the deadline", ticks, changes, polls, err)
		}
	})
}

func TestMapIsConcurrentAndOrdered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, delays := time.Now(), []time.Duration{3, 1, 2}
		if got := Map(delays, func(d time.Duration) time.Duration { time.Sleep(d); return time.Since(start) }); !slices.Equal(got, delays) {
			t.Errorf("got %v, want %v", got, delays)
		}
	})
}
