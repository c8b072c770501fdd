package strong

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/replication/strong"
	"github.com/roundtabledb/roundtable/storage/command"
)

// recoverAP gives up the other regions, and returns the final report.
func (w *world) recoverAP() (report *strong.RecoveryReport) {
	w.t.Helper()
	w.Await("the recovery", func() bool {
		report = must.Get(w.At("ap").Unions().Recover(w.t.Context(), strong.RecoverRequest{Lost: []string{"eu", "us"}, Confirm: true}))
		return report.Waiting == ""
	})
	return report
}

func namesOf(items []strong.TransactionItem) (names []string) {
	for _, it := range items {
		names = append(names, it.Key["pk"]["S"])
	}
	slices.Sort(names)
	return names
}

// The surviving region has the whole logs of two partitions, and only the beginning of the one between them.
func TestForcedRecovery(t *testing.T) {
	inWorld(t, processtest.Options{Durable: true, Partitions: 3, Regions: map[string]int{"ap": 2, "eu": 1, "us": 1}}, func(w *world) {
		w.createStrong("ledger", tagged)
		named := func(name string) []counter { return w.counters("ledger", name) }
		whole, undecided, lostFinish, lostCommit := named("whole"), named("undecided"), named("lost finish"), named("lost commit")[1:]
		lostSecondary, lostPrimary := named("lost secondary"), named("lost primary")[1:]
		w.must(w.increment("eu", "whole", whole...))
		w.leadFrom("eu", whole[1])
		w.lock(undecided...)
		pending := []*manual{w.lock(lostFinish...), w.lock(lostCommit...)}
		time.Sleep(2 * roundTrip)
		w.lagging.Store(whole[1].group, true)
		for _, m := range pending {
			m.commit().finish()
		}
		w.must(w.increment("eu", "lost secondary", lostSecondary...))
		w.must(w.increment("eu", "lost primary", lostPrimary...))
		time.Sleep(2 * time.Second) // until the commit records are released
		w.Stop("eu", "us")
		w.lagging.Clear()

		// The operator acts after all records of transactions would have expired.
		w.Stop(w.NodesOf("ap")...)
		time.Sleep(2 * time.Hour)
		w.Start(w.NodesOf("ap")...)
		time.Sleep(10 * time.Second)
		want := fmt.Sprint(
			slices.Sorted(slices.Values([]string{lostSecondary[0].name, lostSecondary[2].name})), []string{lostSecondary[1].name},
			[]string{lostPrimary[1].name}, []string{lostPrimary[0].name},
		)
		check := func() {
			found := w.recoverAP().Transactions
			var got []any
			for _, x := range found.Partial {
				got = append(got, namesOf(x.Kept), namesOf(x.Lost))
			}
			if fmt.Sprint(got...) != want || found.Omitted > 0 || len(found.Unchecked) > 0 {
				t.Errorf("got %+v, want %s", found, want)
			}
			w.fails(w.increment("ap", "lost secondary", lostSecondary...), "IdempotentParameterMismatch", "only in part")
			w.fails(w.increment("ap", "lost primary", lostPrimary...), "IdempotentParameterMismatch", "only in part")
			w.wantValue("ap", 1, slices.Concat(whole, lostFinish, lostCommit, []counter{lostSecondary[0], lostSecondary[2], lostPrimary[1]})...)
			w.wantValue("ap", 0, slices.Concat(undecided, []counter{lostSecondary[1], lostPrimary[0]})...)
		}
		check()
		w.must(w.increment("ap", "recovered", counter{table: "ledger", name: "a"}, counter{table: "ledger", name: "b"}))
		w.awaitRegional("ledger")
		w.Await("the cluster to retire", func() bool { return len(w.At("ap").Clusters()) == 1 })
		check()
	})
}

// The surviving log of the primary ends with a Commit that never reached a quorum. The other regions have
// aborted the transaction, and the surviving log of the secondary has that.
func TestRecoveryListsATransactionWithTwoOutcomes(t *testing.T) {
	inWorld(t, processtest.Options{Durable: true}, func(w *world) {
		w.createStrong("ledger", tagged)
		c := w.counters("ledger", "c")
		w.leadFrom("eu", c[1])
		m := w.lock(c...)
		w.leadFrom("ap", c[0])
		w.wantValue("ap", 0, c[0])
		w.lagging.Store(c[0].group, true)
		ctx, cancel := context.WithTimeout(w.t.Context(), roundTrip)
		defer cancel()
		commit := &command.Command{Kind: command.Commit, Key: c[0].place.Key, Txn: &m.txn}
		if res, err := w.At("ap").Clusters()[1].Node().GroupClient(c[0].group).Execute(ctx, commit); err == nil {
			w.t.Fatalf("a commit without a quorum returned %+v", res)
		}
		time.Sleep(10 * time.Second)
		w.wantValue("eu", 0, c...)
		time.Sleep(2 * roundTrip)
		w.Stop("eu", "us")
		time.Sleep(10 * time.Second)

		found := w.recoverAP().Transactions
		w.wantValue("ap", 1, c[0])
		w.wantValue("ap", 0, c[1])
		if len(found.Partial) != 1 || !slices.Equal(namesOf(found.Partial[0].Lost), []string{c[1].name}) {
			t.Errorf("got %+v, want %s to be lost", found, c[1].name)
		}
	})
}
