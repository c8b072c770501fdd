package replication_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

// copyAndDelete has each region write three items, copies birch, and deletes two of each three for good.
func (w *world) copyAndDelete(regions ...string) (copied backup, deleted []string) {
	for _, name := range regions {
		for i := range int64(3) {
			w.write(name, key(name, i), fmt.Sprint(name, i))
		}
	}
	w.converged()
	copied = w.regions["birch"].backup()
	for _, name := range regions {
		for i := range int64(2) {
			w.write(regions[i], key(name, i), "")
			deleted = append(deleted, fmt.Sprint(name, i))
		}
	}
	w.stored()
	w.await("all deletions are forgotten", w.allCollected)
	return copied, deleted
}

// restoreAndAwait restores birch, and waits for its backfill. It must not serve a deleted item after that.
func (w *world) restoreAndAwait(copied backup) {
	w.t.Helper()
	joined := w.member("birch", "birch").Version
	w.restoreIsolated(copied) // its senders sample the old change log meanwhile
	w.isolate("birch", false)
	w.await("birch is complete again", func() bool {
		self := w.member("birch", "birch")
		return self.Version.Newer(joined) && self.Status == catalog.ReplicaActive
	})
	if w.member("birch", "amber").Again {
		w.t.Fatal("the healthy region was declared rolled back")
	}
	if d := w.difference(); d != "" {
		w.t.Fatal(d)
	}
	w.await("all are complete", w.settled)
	w.stored()
}

func TestRestoredRegionRevivesNothing(t *testing.T) {
	for name, meanwhile := range map[string]func(*world, backup){
		"two regions":      func(*world, backup) {},
		"a replica is new": func(w *world, _ backup) { w.add("amber", "cedar") },
		"restored twice":   (*world).restoreAndAwait,
		// No GC round follows that backfill, so none gives the older copy away.
		"a newer copy was restored first": func(w *world, _ backup) {
			newer := w.regions["birch"].backup()
			w.write("amber", key("later", 0), "v")
			w.stored()
			w.restoreAndAwait(newer)
		},
		"the source is new": func(w *world, _ backup) { w.pass(time.Minute); w.add("amber", "cedar"); w.remove("birch", "amber") },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three, func(t *testing.T, w *world) {
				w.found("amber", "birch")
				copied, deleted := w.copyAndDelete("amber", "birch")
				meanwhile(w, copied)
				w.stored()
				w.restoreAndAwait(copied)
				if got := w.regions["birch"].lost(); !slices.Equal(got, deleted) {
					t.Errorf("birch has logged %q, want %q", got, deleted)
				}
			}, fastGC)
		})
	}
}

// A replica that has joined since the deletions would accept the old items, until the rollback is on record.
func TestPartitionThatLacksAGCRoundSendsNothing(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found("amber", "birch")
		copied, _ := w.copyAndDelete("amber", "birch")
		w.add("amber", "cedar")
		w.stored()
		for _, r := range w.regions {
			r.frozen.Store(true)
		}
		copied[cluster.CatalogGroup] = w.regions["birch"].backup()[cluster.CatalogGroup]
		w.restoreBackup("birch", copied)
		w.pass(time.Minute)
		if got := len(w.regions["cedar"].held()); got != 2 {
			t.Fatalf("cedar has %d items, want the 2 that were not deleted", got)
		}
		for _, r := range w.regions {
			r.frozen.Store(false)
		}
		w.await("birch is complete again", func() bool { return w.member("birch", "birch").Again && w.settled() })
		w.stored()
	}, fastGC)
}

// All regions are rolled back, and two of them to before the deletions.
func TestRestoredRegionsWithoutACompleteReplica(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		w.write("birch", key("deleted", 0), "v")
		w.stored()
		birch, cedar := w.regions["birch"].backup(), w.regions["cedar"].backup()
		w.write("amber", key("deleted", 0), "")
		w.stored()
		w.await("the deletion is forgotten", w.allCollected)
		w.isolate("cedar", true)
		w.restoreIsolated(birch)
		w.restoreBackup("cedar", cedar)
		w.write("amber", key("kept", 0), "v") // amber has to ask about it, and so stays CREATING
		table, _ := w.regions["amber"].table()
		for _, name := range []string{"birch", "cedar", "amber"} {
			w.must(w.tables("amber").Refill(t.Context(), table.Global.ID, name, table.Global.Members[name].Version))
		}
		w.isolate("birch", false)
		w.isolate("cedar", false)
		w.pass(time.Minute)
		w.await("all are complete", w.settled)
		w.stored()
	}, fastGC)
}

// The others lack these writes too, but have never had them.
func TestRestoredRegionKeepsItsUnsentWrites(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		copied, _ := w.copyAndDelete(three...)
		w.restoreIsolated(copied)
		w.write("birch", key("isolated", 0), "v")
		// Only the search can find the write, because birch is refilled before it reconnects.
		table, _ := w.regions["birch"].table()
		w.must(w.tables("birch").Refill(t.Context(), table.Global.ID, "birch", table.Global.Members["birch"].Version))
		w.pass(time.Minute)
		w.isolate("birch", false)
		w.await("the rollback is known", func() bool { return w.member("amber", "birch").Again })
		w.await("all are complete", w.settled)
		w.stored()
	}, fastGC)
}

// A forced recovery has emptied one partition of birch. The GC rounds of the others say nothing about its keys.
func TestRestoredRegionKeepsWhatAnEmptiedPartitionLacks(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found(three[:2]...)
		w.writeRange("amber", 0, 40, "kept")
		w.copyAndDelete(three[:2]...)
		emptied := w.regions["birch"].backup()
		emptied[w.regions["birch"].groups()[0]] = 0
		w.restoreIsolated(emptied)
		for _, name := range three[:2] {
			table, _ := w.regions[name].table()
			w.must(w.tables(name).Refill(t.Context(), table.Global.ID, name, table.Global.Members[name].Version))
		}
		w.isolate("birch", false)
		w.await("all are complete", w.settled)
		w.stored()
	}, fastGC)
}

// A damaged source lacks an item that the third region still has.
func TestRestoredRegionKeepsWhatAnySourceHas(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		copied, deleted := w.copyAndDelete(three...)
		w.regions["amber"].damage(key("birch", 2), nil)
		joined := w.member("birch", "birch").Version
		w.restoreBackup("birch", copied)
		w.await("birch is complete again", func() bool { return w.member("birch", "birch").Version.Newer(joined) && w.settled() })
		w.stored()
		if got := w.regions["birch"].lost(); !slices.Equal(got, deleted) {
			t.Errorf("birch has logged %q, want %q", got, deleted)
		}
	}, fastGC)
}

func TestRestoredRegionAddsNothingToARecreatedItem(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.createMerging(three[:2]...)
		recreated, kept, deleted := key("recreated", 0), key("kept", 0), key("deleted", 0)
		for _, k := range []item.Item{recreated, kept, deleted} {
			w.count("birch", k)
		}
		w.await("everything is shipped", w.quiet)
		copied, joined := w.regions["birch"].backup(), w.member("birch", "birch").Version
		w.count("amber", kept)
		for _, k := range []item.Item{recreated, deleted} {
			w.execute("amber", k, command.Command{Kind: command.Delete})
		}
		w.pass(time.Second)
		w.await("all deletions are forgotten", w.allCollected)
		w.count("amber", recreated)

		w.restoreBackup("birch", copied)
		w.await("birch is complete again", func() bool { return w.member("birch", "birch").Version.Newer(joined) && w.settled() })
		w.pass(5 * time.Second)
		w.expectItem(recreated, counted(recreated, 1, "amber"))
		w.expectItem(kept, counted(kept, 2, "amber", "birch"))
		w.expectItem(deleted, "")
		logged := 0
		for _, group := range w.regions["birch"].groups() {
			conflicts, _, err := w.regions["birch"].partition(group).machine.Conflicts(0, 100, 1<<20)
			w.must(err)
			logged += len(conflicts)
		}
		if logged != 2 {
			t.Errorf("birch has logged %d conflicts, want one for each deletion", logged)
		}
	}, fastGC)
}

// A restored region samples writes from its old change log. It must not take a healthy region for rolled back.
func TestSampleOfACollectedItemIsNotMissing(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found(three[:2]...)
		deleted := w.write("birch", key("deleted", 0), "v").Version
		w.converged()
		w.write("amber", key("deleted", 0), "")
		w.stored()
		w.await("the deletion is forgotten", w.allCollected)
		table, _ := w.regions["birch"].table()
		recent := hlc.Version{Time: hlc.FromMillis(time.Now().UnixMilli()), Region: "birch"}
		for v, want := range map[hlc.Version]int{deleted: 0, recent: 1} {
			samples := link.Shipment{Table: table.Global.ID, SourceJoined: table.Global.Members["birch"].Version, TargetJoined: table.Global.Members["amber"].Version}
			samples.Add(link.State{Version: v, Tombstone: true, Item: item.Encode(key("deleted", 0))})
			if got, err := w.regions["birch"].coordinator().Link("amber").Recall(t.Context(), &samples); got != want || err != nil {
				t.Errorf("of version %v, %d writes are missing, want %d: %v", v, got, want, err)
			}
		}
	}, fastGC)
}
