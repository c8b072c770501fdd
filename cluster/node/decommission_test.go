package node_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
)

// spread is how many peers each node has on its disk, and whether every group has as many
// voters as it should.
func (r *region) spread() (peers map[cluster.NodeID]int, whole bool) {
	peers = map[cluster.NodeID]int{}
	groups := map[cluster.GroupID]int{}
	whole = true
	for id, n := range r.nodes {
		peers[id] = 0
		for _, g := range n.Host().Groups() {
			peers[id]++
			groups[g.ID()]++
			c, err := g.Configuration()
			if err != nil || g.IsLeader() && !c.Consists(n.Catalog().State().Groups[g.ID()].Peers) {
				whole = false
			}
		}
	}
	for _, n := range groups {
		whole = whole && n == min(3, len(r.nodes))
	}
	return peers, whole
}

// settles waits until every group has its voters, and the nodes hold the expected peers.
func (r *region) settles(what string, within time.Duration, as func(map[cluster.NodeID]int) bool) {
	r.t.Helper()
	for end := time.Now().Add(within); ; time.Sleep(time.Second) {
		peers, whole := r.spread()
		if whole && as(peers) {
			return
		}
		if time.Now().After(end) {
			r.t.Fatalf("%s: nodes hold %v, whole: %v", what, peers, whole)
		}
	}
}

// copies returns the lowest number of complete peers in any group.
func (r *region) copies() int {
	groups := map[cluster.GroupID]int{}
	for _, n := range r.nodes {
		for _, g := range n.Host().Groups() {
			if g.Machine().Meta().ConfigIndex > 0 {
				groups[g.ID()]++
			}
		}
	}
	return slices.Min(slices.Collect(maps.Values(groups)))
}

func even(peers map[cluster.NodeID]int) bool {
	least, most := 1<<30, 0
	for _, n := range peers {
		least, most = min(least, n), max(most, n)
	}
	return most-least <= 1
}

// A node that is down for long has its peers moved to other nodes, and gets new ones when it returns.
func TestANodeIsGoneForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		r.replaceAfter = 2 * time.Minute
		defer r.stopAll()
		r.start(4, "a", "b", "c", "d")
		r.table("a", "orders")
		for _, id := range []string{"k", "l", "m", "n"} {
			r.put("a", "orders", id, "v")
		}
		r.settles("at first", time.Minute, even)
		before, _ := r.spread()
		r.stop("b")
		time.Sleep(100 * time.Second)
		if _, whole := r.spread(); whole {
			t.Error("peers were replaced before their time")
		}
		r.settles("without b", 5*time.Minute, func(map[cluster.NodeID]int) bool { return true })
		r.stop("c") // the copies count
		for _, id := range []string{"k", "l", "m", "n"} {
			if got := r.get("a", "orders", id); got != "v" {
				t.Errorf("of two nodes, item %s is %q", id, got)
			}
		}
		r.start(0, "b", "c")
		r.settles("all are back", 5*time.Minute, func(peers map[cluster.NodeID]int) bool { return even(peers) && peers["b"] > 0 })
		if after, _ := r.spread(); len(after) != len(before) {
			t.Errorf("nodes hold %v, at first %v", after, before)
		}
	})
}

// awaitRemoval waits until no running node lists id. Nodes with an outdated catalog would let it
// start, and it would stop only once it learns of its removal.
func (r *region) awaitRemoval(id cluster.NodeID) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	for name, n := range r.nodes {
		if _, err := n.Catalog().Await(ctx, func(s *catalog.State) bool { return s.Nodes[id] == nil }); err != nil {
			r.t.Fatalf("node %s still lists %s: %v", name, id, err)
		}
	}
}

func TestANodeIsDrainedAndRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		ended := make(chan string, 10)
		r.fatal = func(id cluster.NodeID, err error) {
			if !errors.Is(err, node.ErrRemoved) {
				t.Errorf("node %s stopped with %v, want ErrRemoved", id, err)
			}
			ended <- string(id) + ": " + err.Error()
		}
		defer r.stopAll()
		ctx := context.Background()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		r.put("a", "orders", "k", "v")
		if err := r.nodes["b"].Rebalancer.Decommission(ctx, "a", catalog.Drained, false); err == nil || !strings.Contains(err.Error(), "start another node first, or pass --fewer-peers") {
			t.Errorf("to drain one of three: %v", err)
		}
		r.start(0, "d")
		if err := r.nodes["b"].Rebalancer.Decommission(ctx, "a", catalog.Drained, false); err != nil {
			t.Fatal(err)
		}
		for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			if n := r.copies(); n < 3 {
				t.Fatalf("while a is drained, a group has %d copies", n)
			}
		}
		r.settles("a is drained", 5*time.Minute, func(peers map[cluster.NodeID]int) bool { return peers["a"] == 0 })
		if got := r.get("a", "orders", "k"); got != "v" {
			t.Errorf("the drained node reads %q", got)
		}
		if err := r.nodes["b"].Rebalancer.Recommission(ctx, "a"); err != nil {
			t.Fatal(err)
		}
		r.settles("a is kept", 5*time.Minute, func(peers map[cluster.NodeID]int) bool { return peers["a"] > 0 && even(peers) })

		if err := r.nodes["b"].Rebalancer.Decommission(ctx, "a", catalog.Removed, false); err != nil {
			t.Fatal(err)
		}
		select {
		case why := <-ended:
			if !strings.HasPrefix(why, "a: ") || !strings.Contains(why, "was removed from region eu") {
				t.Errorf("it ends: %s", why)
			}
		case <-time.After(5 * time.Minute):
			t.Fatal("node a was removed and goes on")
		}
		r.stop("a")
		r.awaitRemoval("a")
		r.seed = gossipOn("b")
		r.refused("a", "was removed from region eu: to add it again, start it with an empty data directory")
		r.dirs["a"] = ""
		r.start(0, "a")
		r.settles("a is back", 5*time.Minute, func(peers map[cluster.NodeID]int) bool { return peers["a"] > 0 && even(peers) })
		if got := r.get("a", "orders", "k"); got != "v" {
			t.Errorf("the node that is back reads %q", got)
		}
	})
}

// A node that lost its disk rejoins under its name, with new peers. The old disk can never rejoin.
func TestANodeComesWithANewDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		r.put("a", "orders", "k", "v")
		r.stop("c")
		old := r.dirs["c"]
		r.dirs["c"] = t.TempDir()
		r.start(3, "c") // immediately, while the others still consider the old one up
		r.settles("c has a new disk", 5*time.Minute, even)
		r.stop("b")
		if got := r.get("c", "orders", "k"); got != "v" {
			t.Errorf("the new disk has %q", got)
		}
		r.put("c", "orders", "k", "w")
		r.start(0, "b")
		r.stop("c")
		time.Sleep(time.Minute)
		r.dirs["c"] = old
		r.refused("c", "was taken for lost")
	})
}

// Encrypting a region empties one node after the other, which never costs a group its quorum.
func TestRollingDiskReplacementLogsNoQuorumAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		r := newRegion(t)
		r.logger = slog.New(slog.NewTextHandler(&log, nil))
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(log.String())
			}
		})
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		for i, id := range abc {
			r.stop(id)
			r.dirs[id], r.seed = t.TempDir(), gossipOn(string(abc[(i+1)%3]))
			r.start(3, id)
			r.settles("the disk is replaced", 5*time.Minute, even)
		}
		r.stopAll()
		for line := range strings.Lines(log.String()) {
			if strings.Contains(line, "no majority") || strings.Contains(line, "outdated catalog") {
				t.Errorf("false alarm: %s", line)
			}
		}
	})
}

// Data that only a lost disk had is not abandoned: a node waits if its group has no majority without the old disk.
func TestTwoNodesComeWithNewDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		r.put("a", "orders", "k", "v")
		r.stop("b")
		r.stop("c")
		old := r.dirs["c"]
		time.Sleep(time.Minute)
		r.dirs["b"], r.dirs["c"] = t.TempDir(), t.TempDir()
		r.refused("b", "")
		r.dirs["c"] = old
		r.start(0, "c")
		r.start(0, "b")
		r.settles("one disk was found again", 5*time.Minute, even)
		if got := r.get("b", "orders", "k"); got != "v" {
			t.Errorf("the item is %q", got)
		}
	})
}
