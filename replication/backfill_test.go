package replication_test

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// No maintenance runs in these regions, so the backfill always wins the race against it.
func TestStreamOfNewReplicaHasTheWholeBackfill(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found("amber")
		w.change("amber", func(t *catalog.Table) { t.StartStream("NEW_IMAGE", 1) })
		w.fill("amber", 100)
		w.add("amber", "birch")
		birch, records := w.regions["birch"], uint64(0)
		for _, group := range birch.groups() {
			meta := birch.partition(group).machine.Meta()
			records += meta.NextEvent - meta.FirstEvent
		}
		if records != 100 {
			t.Errorf("the stream has %d records for 100 items", records)
		}
	})
}

// change edits the table's record in a region.
func (w *world) change(name string, edit func(*catalog.Table)) {
	w.t.Helper()
	_, err := w.regions[name].UpdateTable(w.t.Context(), tableName, func(t *catalog.Table) error { edit(t); return nil })
	if err != nil {
		w.t.Fatal(err)
	}
}

// fill writes items in a region, under keys that no other region uses.
func (w *world) fill(name string, items int) {
	w.t.Helper()
	for i := range items {
		w.write(name, key(fmt.Sprint(name, i), 0), "v")
	}
}
