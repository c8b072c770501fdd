package replication_test

import (
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// lost returns the values of the losing writes in a region's conflict log.
func (r *region) lost() (values []string) {
	for _, group := range r.groups() {
		conflicts, _, err := r.partition(group).machine.Conflicts(0, 1000, 1<<20)
		if err != nil {
			r.t.Fatal(err)
		}
		for _, c := range conflicts {
			values = append(values, valueOf(r, c))
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

func valueOf(r *region, c journal.Conflict) string {
	if c.Item == nil {
		return "a deletion"
	}
	v, _, err := c.Item.Attribute("value")
	if err != nil || v.Kind() != item.S {
		r.t.Fatalf("%v, %v", v, err)
	}
	return v.Str()
}

// Concurrent writes are logged in the region where they lose. Overwriting a replicated
// write is not a conflict.
func TestConflictsAreKept(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		for i := range 9 {
			w.write(three[i%3], key("in turns", 0), string(rune('a'+i)))
			w.converged()
		}
		w.write("amber", key("deleted", 0), "v")
		w.converged()
		cut := func(on bool) {
			for _, name := range three[1:] {
				w.wan.cut("amber", name, on)
				w.wan.cut(name, "amber", on)
			}
		}
		cut(true)
		w.write("amber", key("apart", 0), "first of amber")
		w.write("amber", key("apart", 0), "of amber")
		w.write("amber", key("deleted", 0), "")
		w.pass(time.Second)
		w.write("birch", key("apart", 0), "of birch")
		w.write("birch", key("deleted", 0), "changed")
		w.write("birch", key("alone", 0), "v")
		cut(false)
		w.converged()
		all := map[string]bool{}
		for _, name := range three {
			for _, value := range w.regions[name].lost() {
				all[value] = true
			}
		}
		// This write also lost if the sender sent it before amber replaced it, which is a race.
		delete(all, "first of amber")
		if len(all) != 2 || !all["of amber"] || !all["a deletion"] {
			t.Errorf("lost are %v", all)
		}
	})
}
