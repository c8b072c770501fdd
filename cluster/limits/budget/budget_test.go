package budget

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLargeWaiterNeitherBlocksNorStarves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(1000, time.Second)
		holder, large := Reservation{Pool: p}, Reservation{Pool: p}
		holder.Set(600)
		granted := make(chan error)
		go func() { granted <- large.Grow(t.Context(), 5000) }()
		time.Sleep(time.Second / 2)
		if got := StatsOf(p).LongestWait; got != time.Second/2 {
			t.Errorf("the longest wait is %v", got)
		}
		small := 0
		for (&Reservation{Pool: p}).TryGrow(10) {
			small++
		}
		holder.Release()
		if err := <-granted; err != nil || small != 24 {
			t.Errorf("%d small requests passed, then the large one got %v", small, err)
		}
		if err := holder.Grow(t.Context(), 600); !errors.Is(err, ErrBusy) {
			t.Errorf("beside an oversized reservation: %v", err)
		}
		large.Release()
		if got, want := StatsOf(p, nil), (Stats{Reserved: 240, Limit: 1000, Rejected: 1}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestGrowingReadsDoNotDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const part = 100 << 10
		p := NewPool(16<<20, time.Minute)
		var wg sync.WaitGroup
		for i := range 100 {
			wg.Go(func() {
				var a Account
				a.Open(p)
				defer a.Settle(0)
				_, err := Read(t.Context(), &a, func() (any, int, error) {
					for range i % 12 {
						if err := a.Charge(part); err != nil {
							return nil, 0, err
						}
						time.Sleep(time.Millisecond)
					}
					return nil, i % 12 * part, nil
				})
				if s := StatsOf(p); err != nil || s.Reserved > s.Limit {
					t.Errorf("%v, %+v", err, s)
				}
			})
		}
		wg.Wait()
		if s := StatsOf(p); s != (Stats{Limit: s.Limit}) {
			t.Errorf("afterwards: %+v", s)
		}
	})
}
