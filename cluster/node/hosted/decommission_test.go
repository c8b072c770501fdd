package hosted_test

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
)

// twoHosts starts hosts a and b in region eu, and returns b's clusters.
func (d *deployment) twoHosts() hosted.List {
	d.Start("a", "b", "a@ap", "a@eu", "a@us")
	d.Start("b@eu")
	for _, host := range []cluster.NodeID{"a", "b"} {
		d.Nodes[host].Rebalancer.DelayRemoval(d.clusters(host).Needs)
	}
	return d.clusters("b")
}

func TestDecommissionWaitsForEveryCluster(t *testing.T) {
	for _, why := range []catalog.Leaving{catalog.Drained, catalog.Removed} {
		t.Run(string(why), func(t *testing.T) {
			run(t, func(d *deployment) {
				ctx, list := d.t.Context(), d.twoHosts()
				done := func() bool {
					first := list.Status(ctx)[0].Nodes[0]
					return first.ID != "a" || why == catalog.Drained && first.Assigned == 0
				}
				d.stop("a@ap", "a@us")
				d.must(list.Decommission(ctx, "a", why, true))
				time.Sleep(15 * time.Second)
				if err := list.SyncDecommissions(ctx); err == nil || done() {
					d.t.Fatalf("without a quorum: done = %v, error = %v", done(), err)
				}
				d.Start("a@ap", "a@us")
				d.await("the decommission", func() bool { return list.SyncDecommissions(ctx) == nil && done() })
				if got := d.members(); got != "a@ap a@us b@eu" {
					d.t.Errorf("done while the members are %s", got)
				}
			})
		})
	}
}

func TestOtherClustersFollowTheRegion(t *testing.T) {
	run(t, func(d *deployment) {
		ctx, list := d.t.Context(), d.twoHosts()
		state := list[1].Node().Catalog().State
		await := func(what string, done func() bool) {
			d.await(what, func() bool { return list.SyncDecommissions(ctx) == nil && done() })
		}
		d.must(list.Decommission(ctx, "a", catalog.Drained, true))
		await("the drain", func() bool { return state().Leaving("a@eu") != nil })
		d.must(list.Recommission(ctx, "a"))
		await("its cancellation", func() bool { return state().Leaving("a@eu") == nil })

		d.Start("c@eu")
		await("a member without a host", func() bool { return state().Nodes["c@eu"] != nil })
		d.stop("c@eu")
		await("its removal", func() bool { return state().Nodes["c@eu"] == nil })
		if ids := state().NodeIDs(); len(ids) != 4 {
			d.t.Errorf("members: %v", ids)
		}
	})
}

// A stale catalog knows the leader with an earlier disk, and only that leader can update it.
func TestReturningPeerAcceptsALeaderWithANewDisk(t *testing.T) {
	run(t, func(d *deployment) {
		ctx := d.t.Context()
		d.Start("a@ap", "a@eu", "a@us")
		d.Start("b@ap")
		us := d.Nodes["a@us"]
		d.must(d.Nodes["a@eu"].Catalog().Refresh(ctx))
		d.stop("a@eu")
		d.await("a leader", func() bool { return us.Rebalancer.Decommission(ctx, "a@ap", catalog.Removed, true) == nil })
		d.await("the removal", func() bool { return us.Catalog().State().Nodes["a@ap"] == nil })
		d.stop("a@ap")
		d.Wipe("a@ap")
		d.Start("a@ap")
		d.must(us.Rebalancer.Decommission(ctx, "b@ap", catalog.Drained, true))
		d.awaitMembers("a@ap a@eu a@us")
		d.await("the new disk to lead", func() bool {
			leader, ok := d.Nodes["a@ap"].Host().Group(cluster.CatalogGroup) // a snapshot replaces it
			if !ok {
				return false
			}
			if g, _ := us.Host().Group(cluster.CatalogGroup); g.IsLeader() {
				_ = g.TransferLeadership(ctx, leader.Peer()) // retried
			}
			return leader.IsLeader()
		})
		d.Start("a@eu")
		d.await("the peer to catch up", func() bool { return d.Nodes["a@eu"].Ready() == nil })
	})
}

func TestPeerReturnsAfterBothOtherVotersMoved(t *testing.T) {
	run(t, func(d *deployment) {
		d.Start("a@ap", "a@eu", "a@us")
		d.Start("b@ap", "b@us")
		d.stop("a@eu")
		for _, id := range []cluster.NodeID{"a@ap", "a@us"} {
			d.await("a leader", func() bool {
				return d.Nodes["b@us"].Rebalancer.Decommission(d.t.Context(), id, catalog.Drained, true) == nil
			})
		}
		d.awaitMembers("a@eu b@ap b@us")
		d.await("the old peers to be deleted", func() bool {
			return len(d.Nodes["a@ap"].Host().Groups())+len(d.Nodes["a@us"].Host().Groups()) == 0
		})
		d.Start("a@eu")
		d.await("the peer to catch up", func() bool { return d.Nodes["a@eu"].Ready() == nil })
	})
}
