package node_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
)

// A group leaves a node and returns to it while the node is down, so the node still has the old peer.
func TestGroupReturnsToANodeThatMissedItsMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		r.put("a", "orders", "k", "v")
		r.start(0, "d")
		r.settles("the balancer is done", 5*time.Minute, even)
		p := r.nodes["a"].Catalog().State().Tables["orders"].Partitions[0]
		old, spare := p.Peers[0], cluster.NodeID("")
		for id := range r.nodes {
			if _, ok := p.PeerOn(id); !ok {
				spare = id
			}
		}
		r.stop(old.Node)
		r.isReady(spare)

		moveTo := func(target cluster.NodeID) {
			clustertest.Must(t, r.nodes[spare].Catalog().Update(t.Context(), func(txn *catalog.Txn) error {
				now, _ := txn.Partition(p.Group)
				now.Peers[0] = cluster.PeerID{Node: target, Replica: now.NextReplica}
				now.NextReplica++
				txn.PutPartition(now)
				return nil
			}))
		}
		moveTo(spare)
		r.awaitRemovedMember(p.Group, old)
		moveTo(old.Node)

		r.seed = gossipOn(string(spare))
		r.start(3, old.Node)
		r.isReady(old.Node)
		r.settles("the old peer is gone", 5*time.Minute, func(map[cluster.NodeID]int) bool {
			g, ok := r.nodes[old.Node].Host().Group(p.Group)
			return !ok || g.Peer() != old
		})
		if got := r.get(old.Node, "orders", "k"); got != "v" {
			t.Errorf("got %q", got)
		}
	})
}

func (r *region) awaitRemovedMember(id cluster.GroupID, peer cluster.PeerID) {
	r.t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, n := range r.nodes {
			g, ok := n.Host().Group(id)
			if !ok || !g.IsLeader() {
				continue
			}
			c, err := g.Configuration()
			if p := n.Catalog().State().Groups[id]; err == nil && c.Consists(p.Peers) && !slices.Contains(p.Peers, peer) {
				return
			}
		}
	}
	r.t.Fatalf("group %v still has peer %v", id, peer)
}
