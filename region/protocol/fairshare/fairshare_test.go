package fairshare

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/limits/budget"
)

// request begins a request on s.
func request(s *Shares) *Use {
	u := new(Use)
	u.Begin(s)
	return u
}

// TestKinds checks that requests wait only for other requests of the same kind.
func TestKinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(16<<20, 1)
		const item, batch, page = 380 << 10, 8 << 20, 1 << 20
		takes := map[string]func(u *Use) error{
			"item":  func(u *Use) error { return u.Receive(t.Context(), item) },
			"batch": func(u *Use) error { return u.Receive(t.Context(), batch) },
			"page":  func(u *Use) error { return u.Read(t.Context(), page) },
			"turn":  func(u *Use) error { return u.AcquireSlot(t.Context()) },
		}
		fit := map[string]int{"item": 2, "batch": 1, "page": 1, "turn": 1}
		var all []*Use
		for kind, take := range takes {
			for range fit[kind] {
				u := request(s)
				if err := take(u); err != nil {
					t.Fatalf("%s: %v", kind, err)
				}
				all = append(all, u)
			}
		}
		for kind, take := range takes {
			start := time.Now()
			if err := take(request(s)); !errors.Is(err, budget.ErrBusy) || time.Since(start) != waitTimeout {
				t.Errorf("one %s too many: %v after %v", kind, err, time.Since(start))
			}
		}
		for _, u := range all {
			time.AfterFunc(time.Second, u.End)
		}
		for kind, take := range takes {
			u := request(s)
			if err := take(u); err != nil {
				t.Errorf("a later %s: %v", kind, err)
			}
			u.End()
			u.End()
		}
	})
}

// TestSmall checks that small requests are not counted, and that a Use without Shares counts nothing.
func TestSmall(t *testing.T) {
	s := New(1<<20, 1)
	full := request(s)
	if err := errors.Join(full.Receive(t.Context(), 1<<20), full.Receive(t.Context(), 16<<20), full.Read(t.Context(), 1<<20)); err != nil {
		t.Fatal(err)
	}
	for _, u := range []*Use{request(s), request(nil), nil} {
		if err := errors.Join(u.Receive(t.Context(), SmallBody), u.Read(t.Context(), SmallRead)); err != nil {
			t.Error(err)
		}
		if u.Fits() < SmallRead {
			t.Errorf("%d bytes fit", u.Fits())
		}
		if u != nil && u.shares == nil || u == nil {
			if err := errors.Join(u.Receive(t.Context(), 1<<30), u.Read(t.Context(), 1<<30), u.AcquireSlot(t.Context())); err != nil {
				t.Error(err)
			}
		}
		u.Yield()
		u.End()
	}
}

// TestGoneWhileWaiting checks that a request that is canceled while it waits returns the context's error, not
// budget.ErrBusy, and holds nothing.
func TestGoneWhileWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(1<<20, 1)
		first, second := request(s), request(s)
		if err := first.AcquireSlot(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := second.AcquireSlot(ctx); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, budget.ErrBusy) {
			t.Error(err)
		}
		first.Yield()
		if err := second.AcquireSlot(t.Context()); err != nil {
			t.Error(err)
		}
		if err := second.AcquireSlot(t.Context()); err != nil {
			t.Errorf("a turn within a turn: %v", err)
		}
		second.End()
	})
}
