package node_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/e2e/sparse"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// withoutCheckpoints runs a test on nodes a, b and c, which take no periodic checkpoints.
func withoutCheckpoints(t *testing.T, test func(*region)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		r.configure = func(c *node.Config) { c.CheckpointEvery, c.MemoryBudget = 1000*time.Hour, 32<<20 }
		defer r.stopAll()
		r.start(3, abc...)
		test(r)
	})
}

// crash stops a node so that it keeps its whole log, but only the state of its last checkpoint.
func (r *region) crash(id cluster.NodeID) {
	r.t.Helper()
	state := filepath.Join(r.dirs[id], datadir.StateDir)
	image := filepath.Join(r.t.TempDir(), "state")
	synctest.Wait()
	clustertest.Must(r.t, sparse.CopyDir(image, state))
	r.stop(id)
	clustertest.Must(r.t, os.RemoveAll(state))
	clustertest.Must(r.t, os.Rename(image, state))
}

func (r *region) awaitCatalog(id cluster.NodeID, what string, ok func(*catalog.State) bool) *catalog.State {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), 2*time.Minute)
	defer cancel()
	s, err := r.nodes[id].Catalog().Await(ctx, ok)
	if err != nil {
		r.t.Fatalf("node %s waits for %s: %v", id, what, err)
	}
	return s
}

// The election needs the new disk of c, and a has not applied the entries that admit it.
func TestCrashAfterDiskReplacement(t *testing.T) {
	withoutCheckpoints(t, func(r *region) {
		listsAll := func(s *catalog.State) bool { return len(s.Nodes) == 3 }
		old := r.awaitCatalog("a", "all nodes", listsAll).Nodes["c"].Store
		clustertest.Must(r.t, r.nodes["a"].Host().Checkpoint(r.t.Context()))
		r.stop("c")
		r.dirs["c"] = r.t.TempDir()
		r.start(3, "c")
		r.settles("c has a new disk", 5*time.Minute, func(peers map[cluster.NodeID]int) bool { return peers["c"] == 1 })
		r.crash("a")
		r.stopAll()

		r.start(3, "a")
		if r.awaitCatalog("a", "its checkpoint", listsAll).Nodes["c"].Store != old {
			r.t.Fatal("node a has restarted with the replacement applied")
		}
		r.start(3, "c")
		r.awaitCatalog("a", "the replacement", func(s *catalog.State) bool { return s.Nodes["c"].Store != old })
		r.start(3, "b")
		r.isReady(abc...)
	})
}

// The catalog peer of a has applied nothing, and never will: its group has removed it.
func TestCatalogPeerIsRemovedBeforeItsFirstCheckpoint(t *testing.T) {
	withoutCheckpoints(t, func(r *region) {
		r.start(0, "d")
		r.isReady("b")
		clustertest.Must(r.t, r.nodes["b"].Rebalancer.Decommission(r.t.Context(), "a", catalog.Drained, false))
		r.crash("a")
		r.settles("a is drained", 5*time.Minute, func(peers map[cluster.NodeID]int) bool { return peers["d"] == 1 })

		r.seed = gossipOn("b")
		r.start(3, "a")
		r.isReady("a")
		if _, ok := r.nodes["a"].Host().Group(cluster.CatalogGroup); ok {
			r.t.Error("node a still has its removed peer")
		}
	})
}

// The catalog has reassigned a peer that hears from no leader. Its successor is down, so it still votes.
func TestReassignedCatalogPeerStaysWhileItVotes(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		configure := r.configure
		r.configure = func(c *node.Config) { // a low disk keeps the balancer from moving the peer first
			configure(c)
			c.FreeSpace = func(string) (engine.Space, error) { return engine.Space{Free: 8 << 30, Total: 200 << 30}, nil }
		}
		r.start(0, "d")
		r.stop("d")
		old := cluster.NodeID("c")
		if g, _ := r.nodes[old].Host().Group(cluster.CatalogGroup); g.IsLeader() {
			old = "b"
		}
		r.drop(func(m transport.Message) bool {
			return m.To == old && m.Group <= cluster.CatalogGroup && m.Lane != transport.Client && !m.Reply
		})
		clustertest.Update(r.t, r.nodes["a"].Catalog(), func(x *catalog.Txn) {
			p, _ := x.Partition(cluster.CatalogGroup)
			p.Peers[slices.Index(p.Nodes(), old)] = cluster.PeerID{Node: "d", Replica: p.NextReplica}
			p.NextReplica++
			x.PutPartition(p)
		})
		time.Sleep(30 * time.Second)
		if _, ok := r.nodes[old].Host().Group(cluster.CatalogGroup); !ok {
			r.t.Error("a voter has destroyed its peer")
		}
	})
}

// The group has removed a catalog peer, which its node keeps because the successor is down.
func TestNodeWithARemovedCatalogPeerFollowsTheCatalog(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		configure := r.configure
		r.configure = func(c *node.Config) { // a low disk keeps the balancer from moving the peer first
			configure(c)
			c.FreeSpace = func(string) (engine.Space, error) { return engine.Space{Free: 8 << 30, Total: 200 << 30}, nil }
		}
		r.start(0, "d")
		r.stop("d")
		var leader, old *node.Node
		for _, id := range []cluster.NodeID{"a", "b", "c"} {
			if g, _ := r.nodes[id].Host().Group(cluster.CatalogGroup); g.IsLeader() {
				leader = r.nodes[id]
			} else {
				old = r.nodes[id]
			}
		}
		removed, _ := old.Host().Group(cluster.CatalogGroup)
		clustertest.Update(r.t, leader.Catalog(), func(x *catalog.Txn) {
			p, _ := x.Partition(cluster.CatalogGroup)
			p.Peers[slices.Index(p.Peers, removed.Peer())] = cluster.PeerID{Node: "d", Replica: p.NextReplica}
			p.NextReplica++
			x.PutPartition(p)
		})
		time.Sleep(time.Second)
		g, _ := leader.Host().Group(cluster.CatalogGroup)
		if err := g.RemovePeer(r.t.Context(), removed.Peer(), 0); err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(time.Second)
		clustertest.Update(r.t, leader.Catalog(), func(x *catalog.Txn) {
			p, _ := x.Partition(cluster.CatalogGroup)
			p.NextReplica++
			x.PutPartition(p)
		})
		ctx, cancel := context.WithTimeout(r.t.Context(), 2*time.Second)
		defer cancel()
		if err := old.Catalog().Refresh(ctx); err != nil {
			r.t.Error(err)
		}
	})
}
