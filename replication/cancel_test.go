package replication_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// A replica that is being backfilled again hands over its own writes, and serves no clients meanwhile.
func TestDeletedRefillDrains(t *testing.T) {
	for _, by := range three[:2] {
		t.Run(by, func(t *testing.T) {
			inWorld(t, three[:2], func(t *testing.T, w *world) {
				w.found("amber", "birch")
				w.fill("amber", 1)
				w.regions["amber"].setRefuse(true)
				w.fill("birch", 10)
				w.regions["birch"].setRefuse(true)
				table, _ := w.regions["amber"].table()
				w.must(w.tables("amber").Refill(t.Context(), table.Global.ID, "birch", table.Global.Members["birch"].Version))
				w.pass(2 * time.Second)
				w.must(w.deleteReplica(by, "birch"))
				w.pass(10 * time.Second)
				if table, ok := w.regions["birch"].table(); !ok || table.Status != catalog.Creating || !w.member("amber", "birch").Draining() {
					t.Fatalf("birch does not drain as a CREATING table:\n%s", w.describe())
				}
				w.regions["amber"].setRefuse(false)
				w.expectNoLoss("birch")
			})
		})
	}
}

// The remaining source has finished its own part when the other one leaves.
func TestSourceLeavesDuringBackfill(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found("amber", "birch")
		w.fill("amber", 20)
		w.converged()
		w.wan.cut("amber", "cedar", true)
		w.wan.reset("amber", "cedar")
		w.must(w.tables("birch").AddReplica(t.Context(), tableName, "cedar", schema.Overrides{}))
		w.await("birch has sent its part", func() bool { return len(w.member("cedar", "cedar").Sources) == 1 })
		w.regions["cedar"].setRefuse(true)
		w.must(w.deleteReplica("amber", "amber"))
		w.awaitGone("amber")
		w.pass(10 * time.Second)
		if table, _ := w.regions["cedar"].table(); table.Status != catalog.Creating {
			t.Fatalf("cedar is %s with %d of 20 items", table.Status, len(w.regions["cedar"].held()))
		}
		w.regions["cedar"].setRefuse(false)
		w.expectNoLoss()
	})
}

func TestWritesHeldBackByAClockAreVisible(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found("amber", "birch")
		waits := func(region string) string {
			table, _ := w.regions[region].table()
			return fmt.Sprint(w.tables(region).Waits(table))
		}
		w.regions["amber"].setAhead(20 * time.Second)
		w.write("amber", key("early", 0), "v")
		w.pass(10 * time.Second)
		for _, region := range w.names {
			if got := waits(region); !strings.Contains(got, "from amber to birch are held up") || !strings.Contains(got, "clock") {
				t.Errorf("%s says %s", region, got)
			}
		}
		w.converged()
		w.await("the reports end", func() bool { return waits("amber")+waits("birch") == "map[]map[]" })
	})
}
