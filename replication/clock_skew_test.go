package replication_test

import (
	"testing"
	"time"
)

// A region that has adopted a clock one year ahead writes versions that the others refuse,
// even after the clock is fixed. The remedy is to replace its replica and rewrite the items
// that only it had.
func TestReplicaThatWasAheadIsReplaced(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found("amber", "birch")
		w.write("amber", key("before", 0), "v")
		w.converged()
		w.regions["amber"].setAhead(365 * 24 * time.Hour)
		w.write("amber", key("during", 0), "v")
		w.regions["amber"].setAhead(0)
		w.write("amber", key("after", 0), "v")
		w.pass(time.Minute)
		if n := len(w.regions["birch"].held()); n != 1 {
			t.Errorf("the other region holds %d items, want the one from before", n)
		}

		w.must(w.deleteReplica("birch", "amber"))
		w.expectWaiting("amber", "birch to accept changes")
		w.must(w.tables("amber").ForceDelete(t.Context(), tableName, "amber"))
		w.awaitGone("amber")
		w.await("birch is alone", w.settled)
		w.add("birch", "amber")
		for _, name := range []string{"during", "after", "new"} {
			if res := w.write("amber", key(name, 0), "again"); time.Until(time.UnixMilli(res.Version.Time.Millis())) > time.Second {
				t.Errorf("%s still gets version %v", name, res.Version)
			}
		}
		w.pass(time.Minute)
		for _, name := range w.names {
			if n := len(w.regions[name].held()); n != 4 {
				t.Errorf("%s holds %d items, want 4", name, n)
			}
		}
	})
}
