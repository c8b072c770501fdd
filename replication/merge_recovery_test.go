package replication_test

import (
	"testing"
	"time"
)

func TestRepairRestoresAHiddenWrite(t *testing.T) {
	for name, expression := range map[string]string{
		"an increment": "ADD n :one", "an attribute": "SET amber = :region", "a removal": "REMOVE cedar",
	} {
		t.Run(name, func(t *testing.T) {
			victims := three
			if testing.Short() && name != "an increment" {
				victims = three[:1]
			}
			var m repairCounter
			inWorld(t, three, func(t *testing.T, w *world) {
				w.createMerging(three...)
				w.count("cedar", merged)
				w.await("everything is shipped", w.quiet)
				w.update("amber", merged, expression)
				w.count("birch", merged)
				without := w.regions["birch"].record(merged)
				w.pass(time.Minute)
				w.compared(three...)
				want := w.regions["amber"].state(merged)
				for repaired, victim := range victims {
					if n := m.n.Load(); n != int64(repaired) {
						t.Fatalf("%d items were repaired, want %d", n, repaired)
					}
					w.regions[victim].damage(merged, without)
					if got := w.regions[victim].state(merged); got.item == want.item || got.version != want.version {
						t.Fatalf("the damage must change the item, but not its version: %+v", got)
					}
					w.compared(three...)
					w.compared(three...)
					w.expectItem(merged, want.item)
				}
			}, comparing(&m))
		})
	}
}

// rollBack restores birch from a backup, and waits until it has been backfilled again.
func (w *world) rollBack(copied backup, beforeDetection func()) {
	w.t.Helper()
	w.pass(5 * time.Second) // the cursors are stored
	joined := w.member("amber", "birch").Version
	w.isolate("birch", true)
	w.restoreBackup("birch", copied)
	w.await("birch knows its table", func() bool { _, ok := w.regions["birch"].table(); return ok })
	beforeDetection()
	w.isolate("birch", false)
	w.pass(time.Minute)
	if w.member("amber", "birch").Version == joined {
		w.t.Fatal("the rollback was not detected")
	}
	w.await("the backfill", w.settled)
}

// Birch keeps its own write, which is the newest. It loses only an older one that arrived later.
func TestRollbackOfAHiddenWriteIsDetected(t *testing.T) {
	for name, delay := range map[string]func(w *world, on bool){
		"sent before it is hidden": func(w *world, on bool) { w.regions["amber"].setRefuse(on) },
		"sent again when hidden":   func(w *world, on bool) { w.regions["birch"].setRefuse(on) },
		"hidden before it is sent": func(w *world, on bool) {
			amber := w.regions["amber"]
			amber.appoint(amber.groups()[0], map[bool]int{true: -1}[on])
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three[:2], func(t *testing.T, w *world) {
				w.createMerging(three[:2]...)
				w.pass(5 * time.Second) // the end of the backfill is stored
				delay(w, true)
				w.pass(time.Second)
				w.count("amber", merged)
				w.count("birch", merged)
				copied, want := w.regions["birch"].backup(), counted(merged, 2, "amber", "birch")
				w.pass(5 * time.Second)
				delay(w, false)
				w.expectItem(merged, want)
				w.rollBack(copied, func() {})
				w.expectItem(merged, want)
			}, noRepair, withoutCheckpoints)
		})
	}
}

func TestRolledBackRegionRegainsItsIncrements(t *testing.T) {
	for name, tt := range map[string]struct {
		stale bool
		want  int64
	}{
		"no write until the backfill":      {want: 8},
		"an increment before the backfill": {stale: true, want: 9},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three[:2], func(t *testing.T, w *world) {
				w.createMerging(three[:2]...)
				w.count("birch", merged)
				w.count("amber", merged)
				w.expectItem(merged, counted(merged, 2, "amber", "birch"))
				copied := w.regions["birch"].backup()
				for _, name := range []string{"birch", "amber", "birch", "birch", "amber"} {
					w.count(name, merged)
				}
				w.expectItem(merged, counted(merged, 7, "amber", "birch"))
				w.count("amber", key("evidence", 0))
				w.rollBack(copied, func() {
					if tt.stale {
						w.count("birch", merged)
					}
				})
				w.count("birch", merged)
				w.expectItem(merged, counted(merged, tt.want, "amber", "birch"))
			}, noRepair)
		})
	}
}

// Deletions, tombstone GC and new writes remove a sampled write from a healthy region in many ways.
func TestMergedItemsRaiseNoRollbackAlarm(t *testing.T) {
	for _, deleter := range three {
		t.Run("deleted in "+deleter, func(t *testing.T) {
			inWorld(t, three, func(t *testing.T, w *world) {
				w.createMerging(three...)
				before, _ := w.regions["amber"].table()
				reconnect := func(write func()) {
					w.await("everything is shipped", w.quiet)
					w.isolate("amber", true)
					write()
					w.isolate("amber", false)
					w.pass(30 * time.Second)
				}
				reconnect(func() {
					for _, name := range three {
						w.count(name, merged)
					}
				})
				reconnect(func() { w.write(deleter, merged, "") })
				w.await("tombstone GC", w.allCollected)
				reconnect(func() { w.count("amber", merged) })
				reconnect(func() { w.count("birch", merged) })
				w.expectItem(merged, counted(merged, 2, "amber", "birch"))
				if after, _ := w.regions["amber"].table(); after.Global.ReplicaSetID() != before.Global.ReplicaSetID() {
					t.Errorf("a healthy region was declared rolled back:\n%s", w.describe())
				}
			}, fastGC, withoutCheckpoints)
		})
	}
}
