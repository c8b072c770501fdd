package share

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimits(t *testing.T) {
	type request struct {
		member  string
		n       int64
		granted bool
	}
	for limits, requests := range map[Limits][]request{
		{8, 5, 2}: {{"a", 2, true}, {"a", 1, false}, {"b", 2, true}, {"c", 2, false}, {"c", 1, true}, {"", 3, true}, {"", 1, false}},
		{8, 0, 2}: {{"a", 7, true}, {"a", 1, false}, {"b", 2, false}, {"b", 1, true}},
		{8, 0, 0}: {{"a", 4, true}, {"a", 4, true}, {"", 1, false}},
		{8, 1, 1}: {{"", 8, true}, {"a", 1, false}},
	} {
		p := NewPool(limits)
		for range 2 { // the first round must leave nothing
			var held []func()
			for i, r := range requests {
				release, ok := p.TryAcquire(r.member, r.n)
				if ok != r.granted {
					t.Fatalf("%v: request %d: granted is %v", limits, i, ok)
				}
				if ok {
					held = append(held, release)
				}
			}
			for _, release := range held {
				release()
			}
			if len(p.mu.accounts) > 0 {
				t.Errorf("%v: %d accounts remain", limits, len(p.mu.accounts))
			}
		}
	}
}

func TestWaitingMemberDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(Limits{Total: 2, OneMember: 1})
		release, _ := p.TryAcquire("a", 1)
		results := make(chan error)
		for _, timeout := range []time.Duration{time.Second, time.Hour} {
			go func() {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				_, err := p.Acquire(ctx, "a", 1)
				results <- err
			}()
		}
		synctest.Wait()
		if _, ok := p.TryAcquire("b", 1); !ok {
			t.Error("another account has to wait")
		}
		if <-results == nil {
			t.Error("an account got more than its share")
		}
		release()
		if err := <-results; err != nil {
			t.Errorf("after a release: %v", err)
		}
	})
}
