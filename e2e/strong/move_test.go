package strong

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestMoveKeepsTransactionsAndTokens(t *testing.T) {
	inWorld(t, processtest.Options{}, func(w *world) {
		w.createStrong("ledger", tagged)
		early := w.counters("ledger", "early")
		w.must(w.increment("eu", "early", early...))
		w.At("ap").Split("ledger")
		var clients sync.WaitGroup
		var stop atomic.Bool
		for size := 1; size <= 3; size++ {
			c := w.counters("ledger", fmt.Sprint("client", size, "-"))[:size]
			clients.Go(func() {
				send := func(n int) {
					if err := w.increment("ap", fmt.Sprint(size, "-", n), c...); err != nil {
						t.Errorf("transaction %d of %d items: %v", n, size, err)
					}
				}
				sent := 0
				for ; !stop.Load(); sent++ {
					send(sent)
					time.Sleep(20 * time.Millisecond)
				}
				for n := range sent {
					send(n)
				}
				w.wantValue("ap", sent, c...)
			})
		}
		time.Sleep(time.Second)
		w.startMove("ledger")
		w.fails(w.untag("ap", "ledger"), "ResourceInUseException")
		w.fails(w.setTTL("ap", "ledger", true), "ResourceInUseException")
		w.awaitRegional("ledger")
		stop.Store(true)
		clients.Wait()
		w.must(w.increment("ap", "early", early...))
		w.wantValue("ap", 1, early...)
	})
}

// The coordinators have died, and only one of their two tables moves.
func TestMoveWaitsForAbandonedTransactions(t *testing.T) {
	inWorld(t, processtest.Options{}, func(w *world) {
		w.createStrong("moves", tagged)
		w.createStrong("stays", tagged)
		pair := func(primary, secondary, name string) []counter {
			return []counter{w.counters(primary, name)[0], w.counters(secondary, name)[1]}
		}
		done, outgoing := pair("moves", "stays", "done"), pair("moves", "stays", "outgoing")
		w.must(w.increment("us", "done", done...))
		w.lock(outgoing...).commit() // the table that moves has a commit record, but no lock
		w.startMove("moves")
		w.awaitRegional("moves")
		w.wantValue("ap", 1, outgoing...)
		w.fails(w.increment("ap", "new", done...), "ValidationException", "moves is not STRONG")
		w.must(w.increment("ap", "done", done...))

		committed, undecided := w.counters("stays", "committed"), w.counters("stays", "undecided")
		w.lock(committed...).commit()
		w.lock(undecided...)
		w.startMove("stays")
		w.awaitRegional("stays")
		w.must(w.increment("ap", "done", done...))
		w.wantValue("ap", 1, append(done, committed...)...)
		w.wantValue("ap", 0, undecided...)
	})
}

// A transaction is valid before and after both of its tables have moved, so it is not invalid in between.
func TestTablesArriveAtDifferentTimes(t *testing.T) {
	inWorld(t, processtest.Options{}, func(w *world) {
		w.createStrong("fast", tagged)
		w.createStrong("slow", tagged)
		slow := w.counters("slow", "c")
		both := []counter{w.counters("fast", "c")[0], slow[0]}
		w.must(w.increment("ap", "before", both...))
		w.lagging.Store(slow[1].group, true)
		w.startMove("slow")
		w.startMove("fast")
		w.awaitRegional("fast")
		w.fails(w.increment("ap", "between", both...), "StatusCode: 5")
		_, err := w.snapshot("ap", both...)
		w.fails(err, "StatusCode: 5")
		w.must(w.increment("ap", "before", both...))

		w.lagging.Clear()
		w.awaitRegional("slow")
		w.must(w.increment("ap", "between", both...))
		w.wantValue("ap", 2, both...)
	})
}
