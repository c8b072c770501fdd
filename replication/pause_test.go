package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Pausing stops replication between two regions in both directions, while a third
// replicates with both. Resuming continues from the cursor.
func TestPause(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		amber := w.regions["amber"]
		pause := func(regions ...string) {
			t.Helper()
			table, _ := amber.table()
			_, err := amber.UpdateTable(t.Context(), table.Name, func(t *catalog.Table) error {
				t.Paused = regions
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		holds := func(region string, id string) bool {
			s, ok := w.regions[region].held()[string(item.Encode(key(id, 0)))]
			return ok && !s.tombstone
		}
		w.write("birch", key("gone", 0), "v")
		w.converged()
		pause("birch")
		w.pass(2 * time.Second)
		w.write("amber", key("gone", 0), "")
		for i, name := range three {
			w.write(name, key(fmt.Sprint(i), 0), "of "+name)
		}
		w.pass(time.Minute)
		for _, tt := range []struct {
			region, id string
			want       bool
		}{
			{"birch", "gone", true}, {"birch", "0", false}, {"amber", "1", false},
			{"cedar", "gone", false}, {"cedar", "0", true}, {"cedar", "1", true}, {"amber", "2", true}, {"birch", "2", true},
		} {
			if got := holds(tt.region, tt.id); got != tt.want {
				t.Errorf("%s holds %s: %v", tt.region, tt.id, got)
			}
		}
		pause()
		w.converged()
	}, fastGC)
}
