package replication_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// An older region reports ACTIVE while the replica that it deleted still drains.
func TestOlderRegionDeletesReplicaAndThenTable(t *testing.T) {
	for _, names := range [][]string{{"amber", "birch"}, {"birch", "amber"}} {
		older, newer := names[0], names[1]
		t.Run(older, func(t *testing.T) {
			inWorld(t, three[:2], func(t *testing.T, w *world) {
				w.setLevel(older, command.SixthLevel)
				w.found("amber", "birch")
				w.regions[older].setRefuse(true)
				w.fill(newer, 5)
				w.must(w.deleteReplica(older, newer))
				w.pass(5 * time.Second)
				w.change(older, func(t *catalog.Table) {
					t.Global.Members[older] = catalog.Member{Version: t.Global.Next(older, time.Now().UnixMilli()), Status: catalog.ReplicaDeleting}
				})
				w.awaitGone(names...)
			})
		})
	}
}

// A successor passes on the writes of a region even if it has heard of a later departure first.
func TestDeparturesHeardOutOfOrder(t *testing.T) {
	names := []string{"amber", "birch", "cedar", "dune"}
	inWorld(t, names, func(t *testing.T, w *world) {
		w.found(names...)
		w.wan.cut("amber", "dune", true)
		w.fill("amber", 10)
		w.await("cedar has amber's writes", func() bool { return len(w.regions["cedar"].held()) == 10 })
		// As if amber had finished its drain to cedar just as its links failed.
		w.isolate("amber", true)
		w.must(w.deleteReplica("amber", "amber"))
		w.must(w.tables("amber").ForceDelete(t.Context(), tableName, "amber"))
		w.pass(time.Second)
		w.must(w.deleteReplica("birch", "birch"))
		w.awaitGone("birch")
		w.pass(5 * time.Second)
		w.isolate("amber", false)
		w.expectNoLoss("amber")
	})
}

func TestOlderReplicaIsNotDeletedUnderWrites(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.setLevel("amber", command.SixthLevel)
		w.found("amber", "birch")
		var client sync.WaitGroup
		client.Go(func() {
			for i := range 30 {
				w.write("amber", key(fmt.Sprint(i), 0), "v")
				w.pass(200 * time.Millisecond)
			}
		})
		for _, by := range w.names {
			if err := w.deleteReplica(by, "amber"); storage.KindOf(err) != storage.ResourceInUse {
				t.Errorf("%s deletes a replica that cannot fence its clients: %v", by, err)
			}
		}
		client.Wait()
		w.must(w.deleteReplica("amber", "amber"))
		w.expectNoLoss("amber")
	})
}

// An older binary consents to its removal and keeps acknowledging writes.
func TestOlderReplicaIsRemovedAfterItsClientsStop(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.setLevel("amber", command.SixthLevel)
		w.found("amber", "birch")
		w.must(w.deleteReplica("birch", "amber"))
		for i := range 30 {
			if !w.member("birch", "amber").Present {
				t.Fatal("amber was removed while clients write to it")
			}
			w.write("amber", key(fmt.Sprint(i), 0), "v")
			w.pass(time.Second)
		}
		// Writes elsewhere do not hold it up.
		for i := 0; w.member("birch", "amber").Present; i++ {
			if i == 100 {
				t.Fatal("amber is not removed")
			}
			w.write("birch", key(fmt.Sprint(i), 1), "v")
			w.pass(time.Second)
		}
		w.expectNoLoss("amber")
	})
}
