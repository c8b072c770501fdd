package rebalance

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

type fakeCluster struct {
	Host
	snapshot status.GroupSnapshot
}

func (*fakeCluster) TightNode(cluster.NodeID) bool { return false }
func (f *fakeCluster) CollectGroups(context.Context, *catalog.State) status.GroupSnapshot {
	return f.snapshot
}

var healthy = status.GroupSnapshot{Settled: map[cluster.GroupID]bool{cluster.CatalogGroup: true}}

// newRebalancer sees node c as down.
func newRebalancer(c *catalog.Catalog, f *fakeCluster) *Rebalancer {
	live := clustertest.Live{"a", "b", "d", "e"}
	return New(Options{
		ReplaceAfter: time.Minute, Catalog: c, Host: f, Status: f, Discovery: live,
		Topology: placement.NewPlanner(placement.PlannerOptions{Discovery: live}), Logger: clustertest.Logger,
	})
}

func TestReplacementReportsOnlyALastingLossOfQuorum(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		f := new(fakeCluster)
		rb := newRebalancer(c, f)
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutDeparture(&catalog.Departure{Node: "c", Store: "disk-c", Why: catalog.Replaced, By: "new"})
		})
		for _, step := range []struct {
			after     time.Duration
			snapshot  status.GroupSnapshot
			err, disk string
		}{
			{0, status.GroupSnapshot{Stale: true}, "", "disk-c"},
			{time.Second, status.GroupSnapshot{}, "", "disk-c"},
			{electionGrace, status.GroupSnapshot{}, "no majority", "disk-c"},
			{0, status.GroupSnapshot{Stale: true}, "outdated catalog", "disk-c"},
			{0, healthy, "", "new"},
		} {
			time.Sleep(step.after)
			f.snapshot = step.snapshot
			clustertest.WantError(t, rb.Rebalance(t.Context(), c.State()), step.err)
			if got := c.State().Nodes["c"].Store; got != step.disk {
				t.Errorf("disk = %v, want %v", got, step.disk)
			}
		}
	})
}

func TestBlockedReplacementDoesNotStopOtherRepairs(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutNode(&catalog.Node{ID: "d", Store: "disk-d"})
			x.PutPartition(&catalog.Partition{Group: 10, Peers: c.State().Groups[cluster.CatalogGroup].Peers, NextReplica: 4})
			x.PutDeparture(&catalog.Departure{Node: "c", Store: "disk-c", Why: catalog.Replaced, By: "new"})
		})
		rb := newRebalancer(c, &fakeCluster{snapshot: healthy}) // group 10 has no leader
		for _, step := range []struct{ err, peers string }{{"", "[a b c] [a b c]"}, {"no majority", "[a b d] [a b c]"}} {
			clustertest.WantError(t, rb.Rebalance(t.Context(), c.State()), step.err)
			if got := fmt.Sprint(c.State().Groups[cluster.CatalogGroup].Nodes(), c.State().Groups[10].Nodes()); got != step.peers {
				t.Errorf("peers = %v, want %v", got, step.peers)
			}
			time.Sleep(electionGrace)
		}
	})
}

func TestReplacementIsCanceledIfTheOldDiskReturns(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		f := &fakeCluster{snapshot: healthy}
		f.snapshot.Holders = map[cluster.GroupID][]cluster.NodeID{cluster.CatalogGroup: {"a", "c"}}
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutDeparture(&catalog.Departure{Node: "c", Store: "disk-c", Why: catalog.Replaced, By: "new"})
		})
		clustertest.Must(t, newRebalancer(c, f).Rebalance(t.Context(), c.State()))
		if s := c.State(); s.Nodes["c"].Store != "disk-c" || s.Leaving("c") != nil {
			t.Errorf("the node has disk %s, and departure %+v", s.Nodes["c"].Store, s.Leaving("c"))
		}
	})
}

func TestRemovalWaitsUntilTheNodeIsNotNeeded(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		rb := newRebalancer(c, &fakeCluster{snapshot: healthy})
		clustertest.WantError(t, rb.Decommission(t.Context(), "c", catalog.Removed, false), "--fewer-peers")
		clustertest.Must(t, rb.Decommission(t.Context(), "c", catalog.Removed, true))
		for _, needed := range []bool{true, true, false} {
			rb.DelayRemoval(func(cluster.NodeID) bool { return needed })
			clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
			if got := c.State().Nodes["c"] != nil; got != needed {
				t.Errorf("registered = %v, want %v", got, needed)
			}
		}
	})
}

func TestPeersLeaveANodeThatStaysDown(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		rb := newRebalancer(c, &fakeCluster{snapshot: healthy})
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutNode(&catalog.Node{ID: "d", Store: "disk-d"})
		})
		for _, want := range []string{"[a b c]", "[a b c]", "[a b d]"} {
			rb.TrackNodes(c.State())
			clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
			if got := fmt.Sprint(c.State().Groups[cluster.CatalogGroup].Nodes()); got != want {
				t.Errorf("peers = %v, want %v", got, want)
			}
			time.Sleep(30 * time.Second)
		}
	})
}

// planMoves plans for a region of groups whose records have only peers.
func planMoves(snapshot status.GroupSnapshot, r *placement.Region) []placement.Move {
	s := &catalog.State{Groups: map[cluster.GroupID]*catalog.Partition{}}
	for _, g := range r.Groups {
		s.Groups[g.ID] = &catalog.Partition{Group: g.ID}
	}
	addSnapshot(r, s, snapshot)
	return r.Plan(limits).Moves
}

func TestMoveWaitsUntilItsTargetHasDestroyedAnOldPeer(t *testing.T) {
	plan := func(holders ...cluster.NodeID) []placement.Move {
		snapshot := status.GroupSnapshot{Settled: map[cluster.GroupID]bool{2: true}, Holders: map[cluster.GroupID][]cluster.NodeID{2: holders}}
		return planMoves(snapshot, &placement.Region{
			Eligible: []placement.Node{{ID: "b"}, {ID: "c", Load: 1}, {ID: "d", Load: 1}},
			Up:       map[cluster.NodeID]bool{"a": true, "b": true, "c": true, "d": true},
			Excluded: map[cluster.NodeID]bool{"a": true},
			Groups:   []placement.Group{{ID: 2, Peers: []cluster.NodeID{"a", "c", "d"}}},
		})
	}
	if moves := plan("a", "b", "c", "d"); len(moves) > 0 {
		t.Errorf("while b has its old peer: %v", moves)
	}
	if moves := plan("a", "c", "d"); len(moves) != 1 || moves[0].To != "b" {
		t.Errorf("afterwards: %v", moves)
	}
}

func TestNoMoveToANodeThatDidNotAnswer(t *testing.T) {
	snapshot := status.GroupSnapshot{Settled: map[cluster.GroupID]bool{2: true}, Unreachable: []cluster.NodeID{"b"}}
	moves := planMoves(snapshot, &placement.Region{
		Eligible: []placement.Node{{ID: "b"}, {ID: "c", Load: 1}, {ID: "d", Load: 1}, {ID: "e", Load: 5}},
		Up:       map[cluster.NodeID]bool{"a": true, "b": true, "c": true, "d": true, "e": true},
		Excluded: map[cluster.NodeID]bool{"a": true},
		Groups:   []placement.Group{{ID: 2, Peers: []cluster.NodeID{"a", "c", "d"}}},
	})
	if len(moves) != 1 || moves[0].To != "e" {
		t.Errorf("got %v, want a move to e", moves)
	}
}

func TestDrainKeepsItsZoneIfTheTargetMissesASnapshot(t *testing.T) {
	for silence, want := range map[time.Duration]string{time.Second: "[d b c]", 2 * silenceTimeout: "[e b c]"} {
		clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
			clustertest.Update(t, c, func(x *catalog.Txn) {
				x.PutNode(&catalog.Node{ID: "d", Zone: "a", Store: "disk-d"})
				x.PutNode(&catalog.Node{ID: "e", Zone: "b", Store: "disk-e"})
				x.PutDeparture(&catalog.Departure{Node: "a", Store: "disk-a", Why: catalog.Drained})
			})
			f := &fakeCluster{snapshot: healthy}
			rb := newRebalancer(c, f)
			rb.opts.Discovery = clustertest.Live{"a", "b", "c", "d", "e"}
			f.snapshot.Unreachable = []cluster.NodeID{"d"}
			for start := time.Now(); c.State().Groups[cluster.CatalogGroup].Home() == "a" && time.Since(start) < time.Minute; time.Sleep(time.Second) {
				if time.Since(start) >= silence {
					f.snapshot.Unreachable = nil
				}
				clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
			}
			if got := fmt.Sprint(c.State().Groups[cluster.CatalogGroup].Nodes()); got != want {
				t.Errorf("peers = %v after %v of silence, want %v", got, silence, want)
			}
		})
	}
}
