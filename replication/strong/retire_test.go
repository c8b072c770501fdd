package strong

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
	"github.com/roundtabledb/roundtable/storage/seal"
)

func TestRetireWhileRegionIsDown(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		for number, table := range []string{"orders", "users"} {
			a.begin(table)
			f.serve(table, uint64(number), a, b, c)
			f.stop(c)
			a.moveTable(table)
			f.quiet(nil, a, b)
			f.boot(c)
			f.quiet(nil, c)
			f.await("the deletion of the replica", func() bool { return len(c.state().Tables) == 0 })
		}
		f.wipe(c)
		c.begin("carts")
		f.serve("carts", 2, a, b, c)
	})
}

// emptyCluster bootstraps a cluster and returns its catalog.
func (h *fleetHost) emptyCluster() *catalog.Catalog {
	time.Sleep(3 * time.Second)
	name, err := h.service.membership.clusterFor(h.f.t.Context(), h.f.regions)
	h.f.must(err)
	h.f.await("the bootstrap", func() bool { return h.nodes.Running(name).Joined() })
	return h.nodes.Running(name).Catalog()
}

func TestRetireRacesWithConversion(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		shared, retired := a.emptyCluster(), false
		err := shared.Update(t.Context(), func(txn *catalog.Txn) error {
			if !retired {
				retired = true
				f.must(retireCluster(t.Context(), shared))
			}
			txn.PutTable(&catalog.Table{Table: schema.Table{Name: "late", ID: "late"}})
			return nil
		})
		if storage.KindOf(err) != storage.Unavailable {
			t.Fatalf("entering a table into a retired cluster: %v", err)
		}
		a.begin("orders")
		f.serve("orders", 1, a, b, c)
		shared = a.nodes.Running(generation.Name(f.regions, 1)).Catalog()
		if f.must(retireCluster(t.Context(), shared)); shared.State().Region.Retired {
			t.Error("a cluster with a table was retired")
		}
	})
}

func TestRetireWithoutPartners(t *testing.T) {
	for _, disks := range []string{"old", "empty"} {
		t.Run(disks, func(t *testing.T) {
			f := &fleet{keys: []seal.Key{{1}}}
			f.run(t, func(t *testing.T, a, b, c *fleetHost) {
				a.begin("orders")
				f.serve("orders", 0, a, b, c)
				a.moveTable("orders")
				f.stop(b, c)
				f.quiet([]string{generation.Series(f.regions)}, a)

				// Key rotation covers the directory although its node is closed.
				for _, f.keys = range [][]seal.Key{{{2}, {1}}, {{2}}} {
					f.stop(a)
					f.boot(a)
				}
				f.keys = []seal.Key{{1}}
				if disks == "empty" {
					f.wipe(b, c)
				} else {
					f.boot(b, c)
					f.await("the cluster to resume", func() bool { return len(a.nodes.All()) == 1 })
					f.quiet(nil, a, b, c)
				}
				b.begin("users")
				f.serve("users", 1, a, b, c)
			})
		})
	}
}

func TestRetireAfterRecovery(t *testing.T) {
	for _, disks := range []string{"old", "empty"} {
		t.Run(disks, func(t *testing.T) {
			f := new(fleet)
			f.run(t, func(t *testing.T, a, b, c *fleetHost) {
				a.begin("orders")
				f.serve("orders", 0, a, b, c)
				f.stop(b, c)
				time.Sleep(10 * time.Second)
				_, err := a.Recover(t.Context(), RecoverRequest{Lost: f.regions[1:], Confirm: true})
				f.must(err)
				if disks == "empty" {
					f.quiet(nil, a)
					f.wipe(b, c)
				} else {
					f.boot(b, c)
					f.quiet([]string{generation.Series(f.regions) + ".abandoned"}, b, c)
				}
				b.begin("users")
				f.serve("users", 1, a, b, c)
				f.await("the end of the recovered cluster", func() bool { return !a.hasDir(generation.Series(f.regions)) })
				if got := a.state().Tables["orders"]; got == nil || got.Strong != nil || b.state().Tables["orders"] != nil {
					t.Errorf("the recovered table is not regional: %+v", got)
				}
			})
		})
	}
}
