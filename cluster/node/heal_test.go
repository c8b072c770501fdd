package node_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/e2e/noise"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// rewriteTable changes the catalog twice a second, until the returned function is called.
func (r *region) rewriteTable(at cluster.NodeID, name string) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	c := r.nodes[at].Catalog()
	var wg sync.WaitGroup
	wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
			_ = c.Update(ctx, func(x *catalog.Txn) error { // it fails during elections
				table, _ := x.Table(name)
				x.PutTable(table)
				return nil
			})
		}
	})
	return func() { cancel(); wg.Wait() }
}

func TestCatalogTrafficDelaysNeitherDrainNorRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		r.replaceAfter = 3 * time.Second
		defer r.stopAll()
		r.start(5, "a", "b", "c", "d", "e")
		r.table("a", "orders")
		defer r.rewriteTable("a", "orders")()
		before := r.nodes["a"].Catalog().State().Revision
		if err := r.nodes["a"].Rebalancer.Decommission(t.Context(), "e", catalog.Drained, false); err != nil {
			t.Fatal(err)
		}
		r.settles("the drain", 30*time.Second, func(peers map[cluster.NodeID]int) bool { return peers["e"] == 0 })
		r.stop("d")
		r.settles("the repair", time.Minute, func(map[cluster.NodeID]int) bool { return true })
		if changes := r.nodes["a"].Catalog().State().Revision - before; changes < 10 {
			t.Errorf("the catalog changed only %d times", changes)
		}
	})
}

func TestZoneSpreadReturnsWithTheZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		zones := map[cluster.NodeID]string{"a": "x", "b": "y", "c": "z", "d": "x", "e": "y"}
		r := newRegion(t)
		r.replaceAfter = 3 * time.Second
		r.configure = func(c *node.Config) { c.Zone = zones[c.ID] }
		defer r.stopAll()
		r.start(5, "a", "b", "c", "d", "e")
		r.table("a", "orders")
		r.stop("c")
		r.settles("without zone z", time.Minute, func(map[cluster.NodeID]int) bool { return true })
		r.start(0, "c")
		// Balancing alone would leave node c with no more than its share.
		r.settles("with zone z", time.Minute, func(map[cluster.NodeID]int) bool {
			for _, p := range r.nodes["a"].Catalog().State().Groups {
				spread := map[string]bool{}
				for _, id := range p.Nodes() {
					spread[zones[id]] = true
				}
				if len(spread) < 3 {
					return false
				}
			}
			return true
		})
	})
}

func TestDrainWaitsForSpaceAndSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(100 << 30)
		r := newRegion(t)
		r.configure = func(c *node.Config) {
			if c.Partitions = 1; c.ID == "d" {
				c.FreeSpace = func(string) (engine.Space, error) { return engine.Space{Free: free.Load(), Total: 200 << 30}, nil }
			}
		}
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		for i := range 4 {
			r.put("a", "orders", fmt.Sprint(i), noise.Text(i, 300<<10))
		}
		d, err := r.open("d", 0)
		if err != nil {
			t.Fatal(err)
		}
		r.nodes["d"] = d
		free.Store(free.Load() - *d.StatusCollector.Local().Disk.UsableBytes + 1<<20)
		if err := d.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := r.nodes["a"].Rebalancer.Decommission(t.Context(), "c", catalog.Drained, false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		var waits []status.MoveWait
		for _, n := range d.StatusCollector.RegionWithUsage(t.Context()) {
			if waits = append(waits, n.MoveWaits...); n.ID == "c" && n.Assigned != 1 {
				t.Errorf("node c has %d peers left, want 1", n.Assigned)
			}
		}
		if len(waits) != 1 || waits[0].Node != "c" || waits[0].Groups != 1 || !strings.Contains(waits[0].Reason, "free space") {
			t.Errorf("waits = %+v, want one of node c for space", waits)
		}
		free.Store(100 << 30)
		r.settles("with more space", 30*time.Second, func(peers map[cluster.NodeID]int) bool { return peers["c"] == 0 })
	})
}
