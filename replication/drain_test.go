package replication_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func (w *world) tables(name string) *globaltable.Manager {
	return w.regions[name].coordinator().Tables()
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// deleteReplica calls DeleteTable in the replica's own region, and UpdateTable in any other.
func (w *world) deleteReplica(by, name string) error {
	if by != name {
		return w.tables(by).RemoveReplica(w.t.Context(), tableName, name)
	}
	_, err := w.tables(by).Leave(w.t.Context(), tableName)
	return err
}

func (w *world) awaitGone(names ...string) {
	w.t.Helper()
	for _, name := range names {
		w.await(name+" is gone", func() bool { _, ok := w.regions[name].table(); return !ok })
	}
}

// expectNoLoss waits for replicas to go, and checks that the rest have every acknowledged write.
func (w *world) expectNoLoss(deleted ...string) {
	w.t.Helper()
	w.awaitGone(deleted...)
	w.await("the remaining replicas agree", w.settled)
	w.pass(time.Second) // senders are replaced
	w.converged()
}

// expectWaiting checks that a drain outlasts all timeouts, says why, and has stopped writes.
func (w *world) expectWaiting(name, detail string) {
	w.t.Helper()
	w.pass(70 * time.Second)
	if m := w.member(name, name); !m.Draining() || !strings.Contains(m.Drain.Report.Detail, detail) {
		w.t.Fatalf("%s does not report %q:\n%s", name, detail, w.describe())
	}
	for i := range 10 {
		k := key(fmt.Sprint("late", i), 0)
		if err := w.execute(name, k, command.Command{Kind: command.Put, Item: item.Encode(k)}).Err; err == nil || err.Kind != storage.ResourceNotFound {
			w.t.Fatalf("a write to the draining replica: %v", err)
		}
	}
}

func (w *world) setClusterVersion(name string, clusterVersion command.ClusterVersion) {
	w.must(w.regions[name].catalog.Update(w.t.Context(), func(txn *catalog.Txn) error {
		txn.PutRegion(&catalog.Region{ID: name, Level: clusterVersion})
		return nil
	}))
}

func TestDeletedReplicaDrains(t *testing.T) {
	for _, clusterVersion := range []command.ClusterVersion{command.NewestVersion, command.MinVersion} {
		for _, tt := range []struct{ by, leaves, stays string }{
			{"amber", "birch", "amber"}, {"birch", "amber", "birch"}, {"birch", "birch", "amber"},
		} {
			t.Run(fmt.Sprintf("%s deletes %s beside version %d", tt.by, tt.leaves, clusterVersion), func(t *testing.T) {
				inWorld(t, three[:2], func(t *testing.T, w *world) {
					w.setClusterVersion(tt.stays, clusterVersion)
					w.found("amber", "birch")
					w.regions[tt.stays].setRefuse(true)
					w.fill(tt.leaves, 20)
					w.must(w.deleteReplica(tt.by, tt.leaves))
					w.expectWaiting(tt.leaves, "to accept changes")
					if got := w.regions[tt.stays].coordinator().Metrics().Drains; len(got) != 1 || got[0].Unsent != 20 {
						t.Errorf("the remaining region measures %+v", got)
					}
					w.regions[tt.stays].setRefuse(false)
					w.expectNoLoss(tt.leaves)
				})
			})
		}
	}
}

func TestDrainSurvivesPauseRescanAndRestart(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found("amber", "birch")
		birch := w.regions["birch"]
		w.change("birch", func(t *catalog.Table) { t.Paused = []string{"amber"} })
		for range 3 {
			w.pass(2 * time.Second)
			w.fill("birch", 100)
		}
		if out := birch.coordinator().Metrics().Outgoing; out[0].Scanning == 0 {
			t.Fatalf("the backlog has not become a scan: %+v", out)
		}
		w.must(w.deleteReplica("amber", "birch"))
		w.expectWaiting("birch", "paused")
		w.restoreBackup("birch", birch.backup())
		for _, group := range append(birch.groups(), cluster.CatalogGroup) {
			birch.appoint(group, 1)
		}
		w.expectWaiting("birch", "paused")
		w.change("birch", func(t *catalog.Table) { t.Paused = nil })
		w.expectNoLoss("birch")
	}, tuned(func(c *config) { c.MaxBacklog = 1 << 10 }))
}

// A replica that is removed before it learns of its deletion rejoins to deliver its unsent writes.
func TestRemovedReplicaRejoinsToDrain(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found("amber", "birch")
		// amber's name sorts first, so birch only consents, and the request is lost with the connection.
		w.must(w.deleteReplica("amber", "birch"))
		w.isolate("birch", true)
		w.await("amber has removed birch", func() bool { return !w.member("amber", "birch").Present })
		w.fill("birch", 5)
		w.isolate("birch", false)
		w.expectNoLoss("birch")
		if n := len(w.regions["amber"].held()); n != 5 {
			t.Errorf("amber has %d of birch's 5 items", n)
		}
	})
}

func TestDrainWaitsForTransactions(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found("amber", "birch")
		k, txn := key("locked", 0), &command.Txn{ID: command.NewTxnID(time.Now().UnixMilli(), [8]byte{1}), Decision: command.Committed}
		w.execute("birch", k, command.Command{Kind: command.Put, Item: item.Encode(k), Txn: txn})
		w.must(w.deleteReplica("birch", "birch"))
		w.expectWaiting("birch", "transactions")
		w.execute("birch", k, command.Command{Kind: command.Finish, Txn: txn})
		w.awaitGone("birch")
		if len(w.regions["amber"].held()) != 1 {
			t.Error("the committed transaction is lost")
		}
	})
}

func TestDrainWithARegionUnreachable(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		w.isolate("cedar", true)
		w.fill("amber", 20)
		w.must(w.deleteReplica("birch", "amber"))
		w.awaitGone("amber")
		// birch has written nothing, but now holds the only copy of amber's writes.
		w.await("birch is ACTIVE", func() bool { t, _ := w.regions["birch"].table(); return t.Status == catalog.Active })
		w.must(w.deleteReplica("birch", "birch"))
		w.expectWaiting("birch", "cedar is unreachable")
		w.isolate("cedar", false)
		w.expectNoLoss("birch")
	})
}

func TestTwoReplicasDrainAtOnce(t *testing.T) {
	for _, delay := range []time.Duration{0, 5 * time.Second} {
		t.Run(fmt.Sprint(delay, " apart"), func(t *testing.T) {
			inWorld(t, three, func(t *testing.T, w *world) {
				w.found(three...)
				w.wan.cut("amber", "cedar", true)
				w.fill("birch", 10)
				w.regions["birch"].setRefuse(delay > 0)
				w.fill("amber", 10)
				w.must(w.deleteReplica("amber", "amber"))
				w.pass(delay)
				w.must(w.deleteReplica("birch", "birch"))
				if delay > 0 {
					w.expectWaiting("birch", "amber to be deleted first")
					w.regions["birch"].setRefuse(false)
				} else {
					w.expectWaiting("amber", "cedar")
					w.wan.cut("amber", "cedar", false)
				}
				w.expectNoLoss("amber", "birch")
			})
		})
	}
}

func TestTableDeletedEverywhereDoesNotDrain(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found("amber", "birch")
		w.change("birch", func(t *catalog.Table) { t.Paused = []string{"amber"} })
		for _, name := range w.names {
			w.pass(5 * time.Second)
			w.fill(name, 5)
			w.must(w.deleteReplica(name, name))
		}
		w.awaitGone(w.names...)
	})
}

func TestDrainWaitsForABackfill(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found("amber", "birch")
		w.fill("amber", 20)
		w.regions["cedar"].setRefuse(true)
		w.must(w.tables("birch").AddReplica(t.Context(), tableName, "cedar", schema.Overrides{}))
		w.pass(5 * time.Second)
		w.must(w.deleteReplica("amber", "amber"))
		w.expectWaiting("amber", "backfill of cedar")
		w.regions["cedar"].setRefuse(false)
		w.expectNoLoss("amber")
	})
}

func TestOperatorEndsADrain(t *testing.T) {
	for name, end := range map[string]func(*world){
		"cancel": func(w *world) {
			w.must(w.tables("birch").CancelDelete(w.t.Context(), tableName, "birch"))
			w.pass(time.Second)
			w.fill("birch", 10)
			w.isolate("birch", false)
			w.expectNoLoss()
		},
		"force in the replica's region": func(w *world) {
			w.must(w.tables("birch").ForceDelete(w.t.Context(), tableName, "birch"))
			w.awaitGone("birch")
		},
		"force in the remaining region": func(w *world) {
			w.must(w.tables("amber").ForceDelete(w.t.Context(), tableName, "birch"))
			w.await("amber is ACTIVE", func() bool { t, _ := w.regions["amber"].table(); return t.Status == catalog.Active })
			w.isolate("birch", false)
			w.pass(time.Minute)
			w.write("birch", key("alone", 0), "v")
			if n := len(w.regions["birch"].held()); n != 6 {
				w.t.Errorf("birch has kept %d of 6 items", n)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three[:2], func(t *testing.T, w *world) {
				w.found("amber", "birch")
				if err := w.tables("birch").ForceDelete(t.Context(), tableName, "birch"); storage.KindOf(err) != storage.Validation {
					t.Errorf("forcing a deletion that was not requested: %v", err)
				}
				w.regions["amber"].setRefuse(true)
				w.fill("birch", 5)
				w.must(w.deleteReplica("amber", "birch"))
				w.pass(5 * time.Second)
				w.isolate("birch", true)
				w.expectWaiting("birch", "amber is unreachable")
				w.regions["amber"].setRefuse(false)
				end(w)
			})
		})
	}
}
