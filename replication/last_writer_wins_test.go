package replication_test

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/storage/item"
)

// While disconnected, amber writes, and then birch rewrites the value it already has. Birch
// wins as the last writer.
func TestLastWriterWinsThoughNothingChanges(t *testing.T) {
	for _, tt := range []struct {
		name                 string
		before, amber, birch string // "" is absent, or deletes
	}{
		{name: "delete of what never was here", amber: "new"},
		{name: "put of what is still here", before: "old", amber: "new", birch: "old"},
		{name: "put of what is still here, deleted elsewhere", before: "old", birch: "old"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, three[:2], func(t *testing.T, w *world) {
				w.found(three[:2]...)
				k := key("k", 1)
				if tt.before != "" {
					w.write("birch", k, tt.before)
				}
				w.converged()
				w.wan.cut("amber", "birch", true)
				w.write("amber", k, tt.amber)
				w.pass(time.Second)
				w.write("birch", k, tt.birch)
				w.wan.cut("amber", "birch", false)
				w.converged()
				for _, name := range three[:2] {
					got := w.regions[name].held()[string(item.Encode(k))]
					want := ""
					if tt.birch != "" {
						want = string(item.Encode(k.With("value", item.String(tt.birch))))
					}
					if got.item != want || got.tombstone != (want == "") {
						t.Errorf("%s holds %q (deleted: %t), want %q", name, got.item, got.tombstone, want)
					}
				}
			})
		})
	}
}
