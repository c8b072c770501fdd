package node_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/machine"
)

func (r *splitRig) verify(at cluster.NodeID) integrity.Verification {
	r.t.Helper()
	v, err := r.nodes[at].Verify(r.t.Context(), nil, integrity.VerifyOptions{}, func(integrity.Verification) {})
	if err != nil {
		r.t.Fatal(err)
	}
	return v
}

func (r *splitRig) verifyClean(at cluster.NodeID) {
	r.t.Helper()
	v := r.verify(at)
	if len(v.Findings)+len(v.Unchecked) > 0 || v.NodesScrubbed != len(r.nodes) || v.GroupsCompared != v.Groups || v.Groups < 2 {
		r.t.Fatalf("verification of healthy nodes: %+v", v)
	}
}

// finds verifies, and returns the one finding that it expects.
func (r *splitRig) finds(at cluster.NodeID, want finding.Finding) finding.Finding {
	r.t.Helper()
	v := r.verify(at)
	if len(v.Findings) != 1 || v.Findings[0].Kind != want.Kind || v.Findings[0].Node != want.Node || v.Findings[0].Group != want.Group {
		r.t.Fatalf("verification: %+v; want the finding %+v", v, want)
	}
	return v.Findings[0]
}

func (r *splitRig) peer(at cluster.NodeID, id cluster.GroupID) (g *group.Group) {
	r.await("the peer to run", func() (ok bool) {
		g, ok = r.nodes[at].Host().Group(id)
		return ok
	})
	return g
}

// lose removes an item from one node's copy of the table.
func (r *splitRig) lose(at cluster.NodeID, id string) { r.tamper(at, id, r.nodes[at].LoseItem) }

// alter makes one node's copy differ in a way that only a comparison finds.
func (r *splitRig) alter(at cluster.NodeID, id string) { r.tamper(at, id, r.nodes[at].AlterItem) }

func (r *splitRig) tamper(at cluster.NodeID, id string, change func(cluster.GroupID, []byte) error) {
	r.t.Helper()
	_, k := key(r.t, r.orders(at), id)
	g := r.peer(at, r.orders(at).Find(k).Group)
	r.await("the item to arrive", func() bool {
		stored, err := g.Machine().Get(k)
		return err == nil && stored.Exists
	})
	if err := change(g.ID(), k); err != nil {
		r.t.Fatal(err)
	}
}

// repaired waits until no node has an open finding, and checks each node's own copy.
func (r *splitRig) repaired(partitions int) {
	r.t.Helper()
	for id, n := range r.nodes {
		r.await(fmt.Sprintf("the findings of node %s to be repaired", id), func() bool {
			return !slices.ContainsFunc(n.Checker.Status().Findings, func(f finding.Finding) bool { return f.State != finding.Repaired })
		})
		r.intact(id, partitions, "old")
		r.readsAll(id, false)
	}
	r.verifyClean("a")
}

func (r *splitRig) readsAll(at cluster.NodeID, consistent bool) {
	r.t.Helper()
	for i := range splitItems {
		if got := r.read(at, "orders", fmt.Sprint(i), consistent); got != "old" {
			r.t.Fatalf("item %d is %q at node %s", i, got, at)
		}
	}
}

// stallRebuild keeps a group's leader from reaching a peer, and so from sending it a snapshot.
func (r *splitRig) stallRebuild(at cluster.NodeID, id cluster.GroupID) {
	r.drop(func(m transport.Message) bool {
		return m.To == at && m.Group == id && !m.Reply && (m.Method == transport.RaftIdle || m.Method == transport.RaftAppend)
	})
}

// keepWriting rewrites items from several goroutines until stop is called.
func (r *splitRig) keepWriting(at cluster.NodeID) (stop func()) {
	var stopped atomic.Bool
	var wg sync.WaitGroup
	for i := range 3 {
		wg.Go(func() {
			for !stopped.Load() {
				r.put(at, "orders", fmt.Sprint(10+i), "old")
				time.Sleep(time.Duration(20+i) * time.Millisecond)
			}
		})
	}
	return func() {
		stopped.Store(true)
		wg.Wait()
	}
}

func TestVerifySkipsOnlyWhatItsOwnRunHasChecked(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		verify := func(ctx context.Context, run uint64) integrity.Verification {
			v, _ := r.nodes["a"].Verify(ctx, nil, integrity.VerifyOptions{Run: run}, nil)
			return v
		}
		verify(r.t.Context(), 1)
		r.lose("b", "3")
		if v := verify(r.t.Context(), 1); len(v.Findings)+len(v.Unchecked) > 0 || v.GroupsCompared != v.Groups || v.NodesScrubbed != 3 {
			r.t.Fatalf("the run repeated its checks: %+v", v)
		}
		interrupted, cancel := context.WithCancel(r.t.Context())
		cancel()
		verify(interrupted, 2)
		if v := verify(r.t.Context(), 2); len(v.Findings) != 1 {
			r.t.Fatalf("another run missed the lost item: %+v", v)
		}
		r.repaired(1)
		if v := verify(r.t.Context(), 2); len(v.Findings) != 1 {
			r.t.Fatalf("the run forgot its finding after the repair: %+v", v)
		}
		time.Sleep(time.Second)
		for range 2 {
			if v := verify(r.t.Context(), 3); len(v.Findings) > 0 {
				r.t.Fatalf("a later run reported the repaired finding: %+v", v)
			}
		}
	})
}

func TestOutvotedPeerIsRebuilt(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.verifyClean("a")
		for _, role := range []string{"follower", "leader"} {
			victim, others := r.roles(r.parent)
			if role == "follower" {
				victim = others[0]
			}
			r.lose(victim, "3")
			stop := r.keepWriting("a")
			r.finds("b", finding.Finding{Kind: finding.DivergentPeer, Node: victim, Group: r.parent})
			r.readsAll(victim, true)
			stop()
			r.repaired(1)
			if f := r.nodes[victim].Checker.Status().Findings; len(f) == 0 || f[len(f)-1].TableID != r.orders("a").ID {
				r.t.Errorf("the findings of the outvoted %s: %+v", role, f)
			}
		}
	})
}

func TestOutvotedPeerStaysOutOfServiceAfterRestart(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		leader, others := r.roles(r.parent)
		victim := others[0]
		r.lose(victim, "3")
		r.await("the peer to catch up", func() bool {
			return r.peer(victim, r.parent).Holds(r.peer(leader, r.parent).LastIndex())
		})
		r.stallRebuild(victim, r.parent)
		if f := r.finds(leader, finding.Finding{Kind: finding.DivergentPeer, Node: victim, Group: r.parent}); f.State != finding.Repairing {
			r.t.Errorf("finding: %+v", f)
		}
		r.readsAll(victim, false)

		r.stop(victim)
		if err := os.WriteFile(filepath.Join(r.dirs[victim], "integrity.json"), []byte("{}\n"), 0o600); err != nil {
			r.t.Fatal(err)
		}
		r.start(3, victim)
		if _, err := r.peer(victim, r.parent).Machine().Scan(machine.PageRequest{}); err == nil {
			r.t.Error("the outvoted peer can be scanned after a restart")
		}
		r.readsAll(victim, false)
		r.finds(leader, finding.Finding{Kind: finding.DivergentPeer, Node: victim, Group: r.parent})

		// The group now needs the outvoted peer's vote, and then its acknowledgements.
		r.stop(leader)
		r.dropNothing()
		r.await("the rebuild", func() bool { return !r.peer(victim, r.parent).Withheld() })
		r.fill(victim, "old")
		r.start(3, leader)
		r.repaired(1)
	})
}

func TestOutvotedCatalogPeerIsRebuilt(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		victim, _ := r.roles(cluster.CatalogGroup)
		page, err := r.peer(victim, cluster.CatalogGroup).Machine().Scan(machine.PageRequest{WithTombstones: true})
		if err != nil {
			r.t.Fatal(err)
		}
		for _, stored := range page.Stored {
			if strings.Contains(string(stored.Key), "table/orders") {
				err = r.nodes[victim].LoseItem(cluster.CatalogGroup, stored.Key)
			}
		}
		r.stop(victim)
		r.start(3, victim)
		r.await("the wrong catalog", func() bool { return r.nodes[victim].Catalog().State().Revision > 0 })
		if err != nil || r.orders(victim) != nil {
			r.t.Fatalf("the node still knows the table: %v", err)
		}
		_, others := r.roles(cluster.CatalogGroup)
		r.finds(slices.DeleteFunc(others, func(id cluster.NodeID) bool { return id == victim })[0],
			finding.Finding{Kind: finding.DivergentPeer, Node: victim, Group: cluster.CatalogGroup})
		r.repaired(1)
	})
}

func TestNothingIsRebuiltWithoutMajority(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		leader, others := r.roles(r.parent)
		r.alter(others[0], "3")
		r.alter(others[1], "4")
		r.stop(others[1])
		want := finding.Finding{Kind: finding.NoMajority, Group: r.parent}
		if f := r.finds(leader, want); f.State != finding.Blocked || !strings.Contains(f.Remedy, "available") {
			r.t.Errorf("with an absent peer: %+v", f)
		}
		r.start(3, others[1])
		r.isReady(abc...)
		if f := r.finds(leader, want); f.State != finding.Blocked || !strings.Contains(f.Remedy, "backup") {
			r.t.Errorf("with three different peers: %+v", f)
		}
		if !r.independent(others[0], r.parent) || !r.independent(others[1], r.parent) {
			r.t.Error("a peer was overwritten")
		}

		r.keep(leader)
		r.repaired(1)
	})
}

func TestAbsentNodesAreUnchecked(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		expect := func(reason string) {
			r.t.Helper()
			v := r.verify("a")
			if len(v.Findings) > 0 || v.NodesScrubbed != 2 || v.GroupsCompared != 0 || len(v.Unchecked) != 1+v.Groups ||
				slices.ContainsFunc(v.Unchecked, func(s string) bool { return !strings.Contains(s, "node c") || !strings.Contains(s, reason) }) {
				r.t.Errorf("verification: %+v; want all about node c to say %q", v, reason)
			}
			if s := r.nodes["a"].Checker.Status().Comparison; !s.Completed.IsZero() {
				r.t.Errorf("the comparison counts as complete: %+v", s)
			}
		}
		r.stop("c")
		expect("unreachable")
	})
}

func TestPeerIsNotRebuiltForEver(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		_, others := r.roles(r.parent)
		victim := others[0]
		var f finding.Finding
		for range 4 {
			r.repaired(1)
			r.lose(victim, "3")
			f = r.finds("a", finding.Finding{Kind: finding.DivergentPeer, Node: victim, Group: r.parent})
		}
		time.Sleep(20 * time.Second)
		if f.State != finding.Blocked || f.Remedy == "" || !r.peer(victim, r.parent).Withheld() {
			r.t.Fatalf("after the fourth difference: %+v", f)
		}
		r.fill(victim, "old")
		r.readsAll(victim, false)
		r.stop(victim)
		r.start(3, victim)
		r.repaired(1)
	})
}

func TestDifferenceFollowsASplit(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		leader, others := r.roles(r.parent)
		victim := others[0]
		r.alter(victim, "3")
		// The parent splits after its peers have taken their views, and before the verdict.
		var replies atomic.Int32
		var split atomic.Bool
		r.drop(func(m transport.Message) bool {
			return m.Method == transport.Integrity && m.Group == r.parent && m.From == victim && m.Reply && replies.Add(1) > 1 && !split.Load()
		})
		verified := make(chan integrity.Verification)
		go func() { verified <- r.verify(leader) }()
		r.await("the hashes", func() bool { return replies.Load() > 1 })
		if _, err := r.nodes[leader].Splitter.Split(r.t.Context(), r.parent, nil, catalog.SplitManual); err != nil {
			r.t.Fatal(err)
		}
		split.Store(true)
		v := <-verified
		if v.Groups != 4 || !slices.ContainsFunc(v.Findings, func(f finding.Finding) bool { return f.Node == victim && f.Group > r.parent }) {
			r.t.Errorf("no child was outvoted: %+v", v)
		}
		r.repaired(2)
	})
}

func TestComparisonOfALostLeaderYields(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		leader, others := r.roles(r.parent)
		var replies atomic.Int32
		r.drop(func(m transport.Message) bool {
			return m.Method == transport.Integrity && m.Group == r.parent && m.To == leader && m.Reply && replies.Add(1) > 0
		})
		interrupted, lost := make(chan error), r.nodes[leader]
		go func() {
			_, err := lost.Verify(r.t.Context(), nil, integrity.VerifyOptions{}, nil)
			interrupted <- err
		}()
		r.await("the hashes", func() bool { return replies.Load() >= 2 })
		r.stop(leader)
		if err := <-interrupted; err == nil {
			r.t.Error("a verification succeeded although its node stopped")
		}
		r.dropNothing()
		r.start(3, leader)
		r.isReady(abc...)
		began := time.Now()
		if r.verifyClean(others[0]); time.Since(began) > 20*time.Second {
			r.t.Errorf("the next comparison waited for %v of virtual time", time.Since(began))
		}
	})
}

// The damaged node restarts before it can answer, so its finding has to be fetched afterwards.
func TestVerifyReportsDamageOnAnotherNode(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		failed := make(chan struct{})
		fail := sync.OnceFunc(func() {
			r.drop(func(m transport.Message) bool { return m.Method == transport.Integrity && m.From == "b" })
			close(failed)
		})
		r.fatal = func(cluster.NodeID, error) { fail() }
		r.stop("b")
		r.start(3, "b")
		r.isReady(abc...)
		path := r.flipBit("b", logIdentity)
		verified, a := make(chan integrity.Verification), r.nodes["a"]
		go func() {
			v, _ := a.Verify(r.t.Context(), nil, integrity.VerifyOptions{}, nil)
			verified <- v
		}()
		<-failed
		_ = r.nodes["b"].Close() // it may report the damage again
		delete(r.nodes, "b")
		r.dropNothing()
		r.repair("b")
		v := <-verified
		if len(v.Findings) != 1 || v.Findings[0].Node != "b" || v.Findings[0].File != path || v.NodesScrubbed == 0 {
			r.t.Errorf("verification after damage to %s: %+v", path, v)
		}
		r.isReady(abc...)
		r.verifyClean("a")
	})
}

// Finding both at once would cost the quorum.
func TestVerifyStopsAtTheFirstDamagedNode(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		var mu sync.Mutex
		stopped := map[cluster.NodeID]bool{}
		r.fatal = func(id cluster.NodeID, _ error) {
			mu.Lock()
			defer mu.Unlock()
			stopped[id] = true
		}
		for _, id := range abc[1:] {
			r.stop(id)
			r.start(3, id)
			r.isReady(abc...)
			r.flipBit(id, logIdentity)
		}
		v, err := r.nodes["a"].Verify(r.t.Context(), nil, integrity.VerifyOptions{}, nil)
		if err != nil || len(v.Findings) != 1 || !strings.Contains(fmt.Sprint(v.Unchecked), "once node b is repaired") {
			r.t.Errorf("got %+v, %v", v, err)
		}
		_ = r.nodes["b"].Close() // it reports the damage again
		delete(r.nodes, "b")
		mu.Lock()
		defer mu.Unlock()
		if stopped["c"] {
			r.t.Error("the second damaged node has stopped too")
		}
	})
}

func TestNodeWithoutPeersIsNeverOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.configure = func(c *node.Config) { c.Integrity.ComparePeersEvery = time.Minute }
		r.start(3, abc...)
		r.start(0, "d")
		clustertest.Must(t, r.nodes["a"].Rebalancer.Decommission(t.Context(), "d", catalog.Drained, false))
		time.Sleep(2 * time.Minute)
		if check := r.nodes["d"].Checker.Status().Comparison; !check.Due.After(time.Now()) || check.Completed.IsZero() {
			t.Errorf("got %+v", check)
		}
	})
}

func TestScheduledChecks(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		const every = 40 * time.Second
		configure := r.configure
		r.configure = func(c *node.Config) {
			configure(c)
			c.Integrity = node.IntegrityConfig{ScrubEvery: 2 * every, ComparePeersEvery: every}
			c.Group.HibernateAfter = 5 * time.Second
		}
		restart := func() {
			r.stopAll()
			r.start(3, abc...)
			r.isReady(abc...)
		}
		restart()
		began := time.Now()
		if s := r.nodes["a"].Checker.Status(); !s.Scrub.Completed.IsZero() || !s.Comparison.Completed.IsZero() || !s.Comparison.Due.After(began) {
			r.t.Errorf("at the start: %+v", s)
		}
		leader, others := r.roles(r.parent)
		g := r.peer(leader, r.parent)
		r.await("hibernation", g.Hibernating)
		last, wakeups := g.LastIndex(), r.nodes[leader].Host().Hibernation().Wakeups
		for id, n := range r.nodes {
			r.await(fmt.Sprintf("the checks of node %s", id), func() bool {
				s := n.Checker.Status()
				return s.Scrub.Completed.After(began) && s.Comparison.Completed.After(began)
			})
		}
		if !g.Hibernating() || g.LastIndex() != last || r.nodes[leader].Host().Hibernation().Wakeups != wakeups {
			r.t.Error("the comparison woke a hibernating group")
		}

		r.lose(others[0], "3")
		r.await("a finding", func() bool { return len(r.nodes[others[0]].Checker.Status().Findings) > 0 })
		r.repaired(1)
		before := r.nodes[others[0]].Checker.Status()
		restart()
		after := r.nodes[others[0]].Checker.Status()
		if !after.Scrub.Completed.Equal(before.Scrub.Completed) || !after.Comparison.Completed.Equal(before.Comparison.Completed) || len(after.Findings) != 1 {
			r.t.Errorf("before a restart: %+v\nafter: %+v", before, after)
		}
	})
}

func TestVerifyCoversOnlyTheNamedTables(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.table("a", "other")
		r.lose("b", "3")
		other := r.nodes["a"].Catalog().State().Tables["other"].ID
		var wg sync.WaitGroup
		for _, at := range abc {
			wg.Go(func() {
				v, err := r.nodes[at].Verify(r.t.Context(), []string{other}, integrity.VerifyOptions{}, nil)
				if err != nil || v.Groups != 1 || v.GroupsCompared != 1 || v.NodesScrubbed != 3 || len(v.Findings)+len(v.Unchecked) > 0 {
					r.t.Errorf("verification at node %s: %+v, %v", at, v, err)
				}
			})
		}
		wg.Wait()
		if _, err := r.nodes["a"].Verify(r.t.Context(), []string{"unknown"}, integrity.VerifyOptions{}, nil); err == nil {
			r.t.Error("an unknown table was verified")
		}
		ctx, cancel := context.WithCancel(r.t.Context())
		cancel()
		if v, err := r.nodes["a"].Verify(ctx, nil, integrity.VerifyOptions{}, nil); err == nil || len(v.Unchecked) == 0 {
			r.t.Errorf("a canceled verification: %+v, %v", v, err)
		}
	})
}

// A clock that was far ahead must not postpone the checks until it is reached again.
func TestChecksOutliveAWrongClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &splitRig{region: newRegion(t)}
		defer r.stopAll()
		r.configure = func(c *node.Config) {
			c.Gossip.Seeds, c.Integrity = nil, node.IntegrityConfig{ScrubEvery: time.Minute, ComparePeersEvery: time.Minute}
		}
		for _, offset := range []time.Duration{365 * 24 * time.Hour, 0} {
			r.stop("a")
			r.wall = func(cluster.NodeID) time.Time { return time.Now().Add(offset) }
			r.start(1, "a")
			began := r.wall("a")
			r.await("both checks", func() bool {
				s := r.nodes["a"].Checker.Status()
				recent := func(c status.Check) bool { return c.Completed.After(began) && !c.Completed.After(r.wall("a")) }
				return recent(s.Scrub) && recent(s.Comparison)
			})
		}
	})
}
