package replication_test

import (
	"testing"
	"time"
)

// A successor passes on the writes of a region even if it has learned of a later removal first.
func TestRemovalsLearnedOutOfOrder(t *testing.T) {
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
