package node_test

import (
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// twoRegions are regions of two deployments with the same names, which can reach
// each other: the nodes a, b and c of the first run on hosts a to c, those of the
// second on hosts p to r. Each has a table of the same name with items of its own.
func twoRegions(t *testing.T) (first, second *region) {
	first, second = newRegion(t), newRegion(t)
	second.net, second.gossip, second.seed = first.net, first.gossip, gossipOn("p")
	second.places = map[cluster.NodeID]string{"a": "p", "b": "q", "c": "r"}
	for name, r := range map[string]*region{"first": first, "second": second} {
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		for i := range 6 {
			r.put("a", "orders", fmt.Sprint(name, i), name)
		}
	}
	return first, second
}

// keeps makes sure that every node of a region holds that region's items and no
// others, and takes writes.
func (r *region) keeps(name string) {
	r.t.Helper()
	for id, n := range r.nodes {
		r.put(id, "orders", name+" late", name)
		table, _ := n.Router().Table("orders")
		page, err := n.Router().Page(r.t.Context(), table, machine.PageRequest{}, true)
		if err != nil {
			r.t.Errorf("scan at node %s of the %s region: %v", id, name, err)
			continue
		}
		if page.Count != 7 {
			r.t.Errorf("node %s of the %s region sees %d items, want 7", id, name, page.Count)
		}
		for _, e := range page.Items {
			v, _, err := e.Attribute("v")
			if err != nil || v.Str() != name {
				r.t.Errorf("node %s of the %s region holds an item of the %s: %v", id, name, v.Str(), err)
			}
		}
	}
}

// TestAReusedAddress starts a node at an address that a node of another region used before.
func TestAReusedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := twoRegions(t)
		defer first.stopAll()
		defer second.stopAll()
		first.stop("c")
		second.stop("c")
		second.places["c"] = "c"
		second.start(3, "c")
		<-time.After(2 * time.Minute)
		first.keeps("first")
		second.keeps("second")
	})
}

// TestAWrongSeed gives a node that has moved a seed from another region. The node could be a staging copy, so it
// joins neither region until it has the right seed. It has missed a change of the catalog.
func TestAWrongSeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := twoRegions(t)
		defer first.stopAll()
		defer second.stopAll()
		second.stop("c")
		second.table("a", "later")
		second.seed, second.places["c"] = first.seed, "s"
		stray, err := second.open("c", 3)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		_ = stray.Start(ctx) // it may serve stale reads
		<-ctx.Done()
		for _, r := range []*region{first, second} {
			if address, _ := r.nodes["a"].AddressOf("c"); address == "s:7000" || stray.Ready() == nil {
				t.Error("the node has joined without a seed of its region")
			}
		}
		second.nodes["c"], second.seed = stray, gossipOn("p")
		second.stop("c")
		second.start(3, "c")
		<-time.After(2 * time.Minute)
		first.keeps("first")
		second.keeps("second")
		// A new node joins the region of its seed, under a name that is free there.
		second.seed, second.places["d"] = first.seed, "d"
		second.start(3, "d")
		if got := first.nodes["a"].Catalog().State().Nodes["d"]; got == nil {
			t.Error("a new node has not joined the region of its seed")
		}
		delete(first.places, "d")
		first.nodes["d"] = second.nodes["d"]
		delete(second.nodes, "d")
		first.keeps("first")
		second.keeps("second")
	})
}

// TestACopiedDirectory: a node runs, and is started once more from a copy of its
// directory.
func TestACopiedDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := twoRegions(t)
		defer first.stopAll()
		defer second.stopAll()
		first.stop("c")
		original, copied := first.dirs["c"], t.TempDir()
		if err := os.CopyFS(copied, os.DirFS(original)); err != nil {
			t.Fatal(err)
		}
		first.start(3, "c")
		first.dirs["c"], first.places["c"] = copied, "x"
		first.refused("c", "in use at c:7000")
		first.dirs["c"], first.places["c"] = original, "c"
		<-time.After(time.Minute)
		first.keeps("first")
		second.keeps("second")
	})
}

// TestRegionBootstrappedAgain bootstraps a region again. A node that was down meanwhile must not bring old data back.
func TestRegionBootstrappedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := newRegion(t)
		old.start(3, "a", "b", "c")
		old.table("a", "orders")
		old.put("a", "orders", "k", "old")
		old.start(3, "d")
		old.stopAll()

		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		r.dirs["d"] = old.dirs["d"]
		d, err := r.open("d", 3)
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := d.Start(ctx); err == nil {
			t.Error("a node of the old region has joined the new one")
		}
		for id := range r.nodes {
			if got := r.get(id, "orders", "k"); got != "" {
				t.Errorf("node %s has %q from the old region", id, got)
			}
		}
	})
}

// TestInitialMemberMissesTheBootstrapCommit covers a bootstrap to which all nodes have agreed, but whose start signal reaches
// only the first.
func TestInitialMemberMissesTheBootstrapCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		var mu sync.Mutex
		asked := map[cluster.NodeID]int{}
		r.tap = func(m transport.Message) transport.Verdict {
			if m.Method != transport.Found || m.Reply {
				return transport.Verdict{}
			}
			mu.Lock()
			defer mu.Unlock()
			asked[m.To]++
			return transport.Verdict{Drop: asked[m.To] > 1}
		}
		r.start(3, "a", "b", "c")
		r.table("c", "orders")
		r.put("b", "orders", "k", "v")
		if asked["b"] != 2 {
			t.Errorf("node b was asked %d times: the word was not lost", asked["b"])
		}
	})
}
