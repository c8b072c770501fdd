package rebalance

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

const gibibyte = 1 << 30

// drainInProgress drains node a of groups 1 and 10, which have 1 GiB each. Node d has space for one of
// them. It returns the peers before the drain, with group 1 on its way to d.
func drainInProgress(t *testing.T, c *catalog.Catalog) (*fakeCluster, []cluster.PeerID) {
	peers := c.State().Groups[cluster.CatalogGroup].Peers
	clustertest.Update(t, c, func(x *catalog.Txn) {
		x.PutNode(&catalog.Node{ID: "d", Zone: "a", Store: "disk-d"})
		x.PutPartition(&catalog.Partition{Group: 10, Peers: peers, NextReplica: 4})
		x.PutDeparture(&catalog.Departure{Node: "a", Store: "disk-a", Why: catalog.Drained})
	})
	f := &fakeCluster{snapshot: status.GroupSnapshot{
		Settled: map[cluster.GroupID]bool{1: true, 10: true},
		Holders: map[cluster.GroupID][]cluster.NodeID{1: {"a", "b"}, 10: {"a", "b"}},
		Bytes:   map[cluster.GroupID]int64{1: gibibyte, 10: gibibyte},
		Disks:   map[cluster.NodeID]status.Disk{"d": diskWith(3*gibibyte, "roomy")},
	}}
	clustertest.Must(t, newRebalancer(c, f).Rebalance(t.Context(), c.State()))
	moving := c.State().Groups[1].Peers[0]
	if moving.Node != "d" {
		t.Fatalf("the drain has not begun: %v", c.State().Groups[1].Peers)
	}
	delete(f.snapshot.Settled, 1)
	f.snapshot.Changing = map[cluster.GroupID]bool{1: true}
	f.snapshot.Members = map[cluster.GroupID][]cluster.PeerID{1: append(slices.Clone(peers), moving)}
	return f, peers
}

func diskWith(usable uint64, spaceState string) status.Disk {
	return status.Disk{FreeBytes: usable + 10*gibibyte, UsableBytes: &usable, TotalBytes: 100 * gibibyte, SpaceState: spaceState}
}

func TestNewLeaderReservesSpaceForMovesInProgress(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		f, peers := drainInProgress(t, c)
		rb := newRebalancer(c, f)
		clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
		if got := c.State().Groups[10].Peers; !slices.Equal(got, peers) {
			t.Errorf("the second group is on %v, want %v", got, peers)
		}
		if w := rb.Waits(); len(w) != 1 || w[0].Node != "a" || w[0].Group != 10 || !strings.Contains(w[0].Reason, "2049 MiB") {
			t.Errorf("waits = %+v", w)
		}
	})
}

func TestMoveToADiskWithoutSpaceIsUndone(t *testing.T) {
	const never = stallTimeout + time.Minute
	refusing := func(group cluster.GroupID) status.Disk {
		disk := diskWith(3*gibibyte/2, "roomy")
		disk.RefusedSnapshots = []cluster.GroupID{group}
		return disk
	}
	for name, test := range map[string]struct {
		disk  status.Disk
		after time.Duration
	}{
		"nearly full":           {diskWith(0, "tight"), 0},
		"smaller than the peer": {diskWith(gibibyte/2, "low"), stallTimeout},
		"refusing the peer":     {refusing(1), stallTimeout},
		"refusing another peer": {refusing(99), never},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
				f, peers := drainInProgress(t, c)
				f.snapshot.Disks["d"] = test.disk
				rb, start := newRebalancer(c, f), time.Now()
				for ; time.Since(start) <= stallTimeout; time.Sleep(time.Minute) {
					clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
					if slices.Equal(c.State().Groups[1].Peers, peers) {
						break
					}
				}
				if got := time.Since(start); got != test.after {
					t.Errorf("peers = %v after %v, want %v after %v", c.State().Groups[1].Peers, got, peers, test.after)
				}
			})
		})
	}
}

// The node accepts each attempt, runs out of space midway, and deletes what it has received.
func TestMoveThatKeepsRunningOutOfSpaceIsUndone(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		f, peers := drainInProgress(t, c)
		accepting, refusing := diskWith(9*gibibyte, "roomy"), diskWith(2*gibibyte, "roomy")
		refusing.RefusedSnapshots = []cluster.GroupID{1}
		rb := newRebalancer(c, f)
		for i, disk := range []status.Disk{accepting, refusing, accepting, refusing, accepting} {
			f.snapshot.Disks["d"] = disk
			clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
			undone := slices.Equal(c.State().Groups[1].Peers, peers)
			if undone != (i >= 3) {
				t.Fatalf("round %d: the move is undone: %v", i, undone)
			} else if undone {
				f.snapshot.Settled[1], f.snapshot.Changing, f.snapshot.Members = true, nil, nil
			}
			time.Sleep(stallTimeout)
		}
	})
}

func TestRecoveredMoveSurvivesABriefShortage(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		f, peers := drainInProgress(t, c)
		rb := newRebalancer(c, f)
		for _, usable := range []uint64{gibibyte / 2, 3 * gibibyte / 2, gibibyte / 2} {
			f.snapshot.Disks["d"] = diskWith(usable, "low")
			clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
			time.Sleep(stallTimeout)
		}
		if slices.Equal(c.State().Groups[1].Peers, peers) {
			t.Error("the move is undone")
		}
	})
}

func TestNodeThatRefusedAGroupIsItsLastResort(t *testing.T) {
	for _, want := range []cluster.NodeID{"d", "e"} {
		clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
			f, peers := drainInProgress(t, c)
			refusing := diskWith(9*gibibyte, "roomy")
			refusing.RefusedSnapshots = []cluster.GroupID{1}
			f.snapshot.Disks["d"] = refusing
			rb := newRebalancer(c, f)
			for range 2 {
				clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
				time.Sleep(stallTimeout)
			}
			if got := c.State().Groups[1].Peers; !slices.Equal(got, peers) {
				t.Fatalf("the move was not undone: %v", got)
			}
			f.snapshot.Disks["d"], f.snapshot.Settled[1], f.snapshot.Changing, f.snapshot.Members = diskWith(9*gibibyte, "roomy"), true, nil, nil
			if want == "e" { // it would be the second choice
				clustertest.Update(t, c, func(x *catalog.Txn) { x.PutNode(&catalog.Node{ID: "e", Zone: "a", Store: "disk-e"}) })
				f.snapshot.Disks["e"] = diskWith(9*gibibyte, "low")
			}
			for range 2 {
				clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
			}
			if _, ok := c.State().Groups[1].PeerOn(want); !ok {
				t.Errorf("the group is on %v, want a peer on %s", c.State().Groups[1].Peers, want)
			}
		})
	}
}

func TestSlowMoveIsReported(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		f, _ := drainInProgress(t, c)
		rb := newRebalancer(c, f)
		for _, want := range []bool{false, false, true} {
			clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
			got := slices.ContainsFunc(rb.Waits(), func(w status.MoveWait) bool {
				return w.Node == "a" && w.Group == 1 && strings.Contains(w.Reason, "node d has not caught up")
			})
			if got != want {
				t.Errorf("waits = %+v, want the slow move: %v", rb.Waits(), want)
			}
			time.Sleep(slowMoveAfter / 2)
		}
	})
}
