package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
)

// backup is how many entries each partition of a region had applied.
type backup map[cluster.GroupID]int

func (r *region) backup() backup {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := backup{}
	for group, p := range r.mu.partitions {
		p.mu.Lock()
		b[group] = len(p.entries)
		p.mu.Unlock()
	}
	return b
}

// restoreBackup restarts a region with all its disks restored from a backup.
func (w *world) restoreBackup(name string, b backup) {
	w.t.Helper()
	r := w.regions[name]
	r.halt()
	r.mu.Lock()
	for group, p := range r.mu.partitions {
		n, ok := b[group]
		if !ok {
			delete(r.mu.partitions, group)
			continue
		}
		m, err := machinetest.Create(r.engine, p.born, r.name)
		if err != nil {
			w.t.Fatal(err)
		}
		if _, err := m.Apply(p.entries[:n]); err != nil {
			w.t.Fatal(err)
		}
		r.mu.partitions[group] = &partition{machine: m, index: uint64(n), now: r.clock, writer: p.writer + 1, born: p.born, entries: p.entries[:n:n]}
	}
	r.mu.Unlock()
	r.follow()
	for _, n := range r.nodes {
		n.start(w.remotes(name), w.tune)
	}
}

// A region is restored from a backup while the others continue. It regains the lost writes,
// including its own, before it serves clients.
func TestRegionIsRolledBack(t *testing.T) {
	for _, tt := range []struct {
		name string
		// writers are the regions that write after the backup.
		regions, writers []string
	}{
		{"both write", three[:2], three[:2]},
		{"only the region itself writes", three[:2], []string{"birch"}},
		{"only the other one writes", three[:2], []string{"amber"}},
		{"one of three", three, three},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, tt.regions, func(t *testing.T, w *world) {
				w.found(tt.regions...)
				for i := range 200 {
					w.write(tt.regions[i%len(tt.regions)], key(fmt.Sprint(i), 0), "before")
				}
				w.converged()
				birch := w.regions["birch"]
				copied := birch.backup()
				for i := range 300 {
					value := "after"
					if i%10 == 0 {
						value = ""
					}
					w.write(tt.writers[i%len(tt.writers)], key(fmt.Sprint(i), 0), value)
				}
				w.converged()
				w.pass(5 * time.Second) // cursors are stored
				joined := w.member("amber", "birch").Version

				w.restoreBackup("birch", copied)
				w.await("birch knows its table", func() bool { _, ok := birch.table(); return ok })
				if w.difference() == "" {
					t.Fatal("birch has forgotten nothing")
				}
				w.await("birch is found to have gone back", func() bool { return w.member("birch", "birch").Version != joined })
				w.await("birch is complete", func() bool {
					table, _ := birch.table()
					if table.Status != catalog.Active {
						return false
					}
					if d := w.difference(); d != "" {
						t.Fatalf("birch serves, and lacks something: %s", d)
					}
					return w.settled()
				})
				w.write("birch", key("new", 0), "of birch")
				w.converged()
			})
		})
	}
}
