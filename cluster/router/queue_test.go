package router

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/storage/command"
)

// Some clients need one busy item, and others several.
func TestQueuesExcludeWithoutStarving(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, _ *Router) {
		var q itemQueues
		var users [accounts]atomic.Int32
		var clients sync.WaitGroup
		for n, items := range [][]int{{0}, {0}, {1}, {1}, {2}, {2}, {0, 1}, {1, 2}, {0, 2}, {0, 1, 2}} {
			clients.Go(func() {
				var cmds []TableCommand
				for _, i := range items {
					cmds = append(cmds, b.move(i, 5, 1)[0])
				}
				for random, end := rand.New(rand.NewPCG(uint64(n), 0)), time.Now().Add(time.Second); time.Now().Before(end); {
					ticket, admitted := q.enter(t.Context(), cmds, 50*time.Millisecond)
					if !admitted || slices.ContainsFunc(items, func(i int) bool { return users[i].Add(1) > 1 }) {
						t.Errorf("items %v: admitted %t, but not alone", items, admitted)
						return
					}
					time.Sleep(time.Duration(1+random.IntN(1000)) * time.Microsecond)
					for _, i := range items {
						users[i].Add(-1)
					}
					q.leave(ticket)
				}
			})
		}
		if clients.Wait(); len(q.occupied) > 0 {
			t.Errorf("%d items are still occupied", len(q.occupied))
		}
	})
}

func TestFailedConditionReleasesOnlyEqualConditions(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, _ *Router) {
		var q itemQueues
		first, _ := q.enter(t.Context(), b.move(0, 4, 99), time.Second)
		var running atomic.Int32
		for _, n := range []int{1, 99, 1, 99, 1} {
			go func() {
				q.enter(t.Context(), b.move(0, 4, n), time.Second)
				running.Add(int32(n))
			}()
		}
		synctest.Wait()
		q.leave(first, b.move(0, 4, 99)[0])
		if synctest.Wait(); running.Load() != 99+99+1 {
			t.Errorf("transfers of %d in all are running, want both of 99 and one of 1", running.Load())
		}
		time.Sleep(2 * time.Second)
	})
}

func TestRequestKeepsNoItemBehindOthers(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, _ *Router) {
		var q itemQueues
		first, _ := q.enter(t.Context(), b.move(0, 1, 1), time.Second)
		for _, from := range []int{2, 3, 0} {
			go q.enter(t.Context(), b.move(from, 4, 1), time.Second)
			synctest.Wait()
		}
		q.leave(first)
		if _, admitted := q.enter(t.Context(), b.move(0, 1, 1), 0); !admitted {
			t.Error("a request that is second in the queue of one item occupies another")
		}
		time.Sleep(2 * time.Second)
	})
}

func TestExpiredRequestCostsNoOtherItsTurn(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, _ *Router) {
		var q itemQueues
		first, _ := q.enter(t.Context(), b.move(0, 1, 1), 0)
		q.enter(t.Context(), b.move(2, 4, 1), 0)
		q.enter(t.Context(), b.move(3, 4, 1), 0) // expires in the queue of item 4
		go q.enter(t.Context(), b.move(0, 4, 1), time.Second)
		synctest.Wait()
		q.leave(first)
		if _, admitted := q.enter(t.Context(), b.move(0, 1, 1), 0); admitted {
			t.Error("a new request has passed the oldest one that still waits")
		}
		time.Sleep(2 * time.Second)
	})
}
