package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// rebootstrap stops a region and starts it with empty disks.
func (w *world) rebootstrap(name string) {
	w.t.Helper()
	r := w.regions[name]
	r.close()
	r.mu.Lock()
	clear(r.mu.partitions)
	r.mu.Unlock()
	var err error
	if r.engine, err = engine.Open(engine.Options{InMemory: true, MemoryBudget: 32 << 20}); err != nil {
		w.t.Fatal(err)
	}
	r.hold(cluster.CatalogGroup, "", nil, nil)
	r.follow()
	if err := r.catalog.Update(w.t.Context(), func(t *catalog.Txn) error {
		t.PutRegion(&catalog.Region{ID: "anew", Level: command.NewestVersion, FoundedMillis: r.clock().UnixMilli()})
		return nil
	}); err != nil {
		w.t.Fatal(err)
	}
	for _, n := range r.nodes {
		n.start(w.remotes(name), w.tune)
	}
}

// A region that lost all its disks is fully backfilled, including its own writes, before it
// serves clients.
func TestRegionIsBootstrappedAgain(t *testing.T) {
	for _, regions := range [][]string{three[:2], three} {
		t.Run(fmt.Sprint(len(regions)), func(t *testing.T) {
			inWorld(t, regions, func(t *testing.T, w *world) {
				w.found(regions...)
				for i := range 300 {
					value := "before"
					if i%10 == 9 {
						value = ""
					}
					w.write(regions[i%len(regions)], key(fmt.Sprint(i%200), 0), value)
				}
				w.converged()
				w.pass(5 * time.Second) // cursors are stored

				w.rebootstrap("birch")
				w.write("amber", key("meanwhile", 0), "of amber")
				w.await("birch has its table again", func() bool { _, ok := w.regions["birch"].table(); return ok })
				w.await("birch is complete", func() bool {
					if table, _ := w.regions["birch"].table(); table.Status != catalog.Active {
						return false
					}
					if d := w.difference(); d != "" {
						t.Fatalf("birch serves, and lacks something: %s", d)
					}
					return w.settled()
				})
				w.write("birch", key("1", 0), "of birch")
				w.converged()
			})
		})
	}
}
