package node_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/split"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

const splitItems = 20

// splitRig is a region of three nodes whose table "orders" has one partition and splitItems items.
type splitRig struct {
	*region
	parent cluster.GroupID
	drops  atomic.Pointer[func(transport.Message) bool]
}

func withSplitRig(t *testing.T, test func(*splitRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &splitRig{region: newRegion(t)}
		r.configure = func(c *node.Config) { c.Partitions, c.MemoryBudget, c.LogSegmentBytes = 1, 32<<20, 1<<20 }
		r.dropNothing()
		r.tap = func(m transport.Message) transport.Verdict { return transport.Verdict{Drop: (*r.drops.Load())(m)} }
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		r.fill("a", "old")
		r.isReady(abc...)
		r.parent = r.orders("a").Partitions[0].Group
		test(r)
	})
}

func (r *splitRig) drop(f func(transport.Message) bool) { r.drops.Store(&f) }
func (r *splitRig) dropNothing()                        { r.drop(func(transport.Message) bool { return false }) }

func (r *splitRig) orders(at cluster.NodeID) *catalog.Table {
	return r.nodes[at].Catalog().State().Tables["orders"]
}

func (r *splitRig) fill(at cluster.NodeID, value string) {
	for i := range splitItems {
		r.put(at, "orders", fmt.Sprint(i), value)
	}
}

func (r *region) await(what string, ok func() bool) {
	r.t.Helper()
	for start := time.Now(); !ok(); time.Sleep(5*time.Millisecond + time.Since(start)/16) {
		if time.Since(start) > 15*time.Minute {
			r.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// roles returns the node that leads a group, and the running nodes that do not.
func (r *splitRig) roles(id cluster.GroupID) (leader cluster.NodeID, others []cluster.NodeID) {
	r.await("a leader", func() bool {
		leader, others = "", nil
		for name, n := range r.nodes {
			if g, ok := n.Host().Group(id); ok && g.IsLeader() {
				leader = name
			} else {
				others = append(others, name)
			}
		}
		return leader != ""
	})
	slices.Sort(others)
	return leader, others
}

func (r *splitRig) begin(at cluster.NodeID) *catalog.Partition {
	r.t.Helper()
	p, err := r.nodes[at].Splitter.Begin(r.t.Context(), r.parent, nil, catalog.SplitManual)
	if err != nil {
		r.t.Fatal(err)
	}
	return p
}

func (r *splitRig) outcome(at cluster.NodeID, p *catalog.Partition) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Minute)
	defer cancel()
	return r.nodes[at].Splitter.Await(ctx, p)
}

func (r *splitRig) update(at cluster.NodeID, change func(*catalog.Table)) {
	r.t.Helper()
	_, err := r.nodes[at].UpdateTable(r.t.Context(), "orders", func(t *catalog.Table) error {
		change(t)
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *splitRig) splitAll(at cluster.NodeID) {
	r.t.Helper()
	for _, p := range r.orders(at).Partitions {
		if _, err := r.nodes[at].Splitter.Split(r.t.Context(), p.Group, nil, catalog.SplitManual); err != nil {
			r.t.Fatal(err)
		}
	}
}

// intact waits until a node's own peers hold the table in so many partitions, and checks the items.
func (r *splitRig) intact(at cluster.NodeID, partitions int, value string) {
	r.t.Helper()
	r.await(fmt.Sprintf("node %s to hold %d partitions", at, partitions), func() bool {
		table := r.orders(at)
		if table == nil || table.Splitting() || len(table.Partitions) != partitions {
			return false
		}
		var items int64
		for _, p := range table.Partitions {
			g, ok := r.nodes[at].Host().Group(p.Group)
			if !ok || !g.Fresh(time.Second) || g.Machine().Retired() {
				return false
			}
			items += g.Machine().Meta().Items
		}
		return items == splitItems
	})
	var end []byte
	for i, p := range r.orders(at).Partitions {
		if !bytes.Equal(p.Lo, end) || (len(p.Hi) == 0) != (i == partitions-1) {
			r.t.Errorf("partition %v has the range %x to %x, after one that ends at %x", p.Group, p.Lo, p.Hi, end)
		}
		end = p.Hi
	}
	r.holds(at, value, 0, splitItems)
}

// A stage stalls a split, and returns the node whose disk is at the stage.
type splitStage func(r *splitRig) cluster.NodeID

func (r *splitRig) awaitState(at cluster.NodeID, retired bool) {
	r.await("the parent's state", func() bool {
		g, ok := r.nodes[at].Host().Group(r.parent)
		if !ok {
			return false
		}
		m := g.Machine().Meta()
		return m.Split != nil && m.Retired() == retired
	})
}

func stallPrepared(r *splitRig) cluster.NodeID {
	leader, _ := r.roles(r.parent)
	r.drop(func(m transport.Message) bool { return m.Method == transport.SplitReady })
	r.begin(leader)
	r.awaitState(leader, false)
	return leader
}

func stallUnpublished(r *splitRig) cluster.NodeID {
	leader, _ := r.roles(r.parent)
	r.drop(func(m transport.Message) bool { return m.Group > r.parent })
	r.begin(leader)
	r.awaitState(leader, true)
	return leader
}

// bystander returns the parent's leader, and a node that leads neither the parent nor the catalog.
func (r *splitRig) bystander() (leader, bystander cluster.NodeID) {
	leader, others := r.roles(r.parent)
	catalogLeader, _ := r.roles(cluster.CatalogGroup)
	return leader, slices.DeleteFunc(others, func(id cluster.NodeID) bool { return id == catalogLeader })[0]
}

// stallFollower lets a split finish while a follower receives only some of the parent's messages from
// the commit on.
func stallFollower(lost ...transport.Method) splitStage {
	return func(r *splitRig) cluster.NodeID {
		leader, follower := r.bystander()
		source, _ := r.nodes[leader].Host().Group(r.parent)
		target, _ := r.nodes[follower].Host().Group(r.parent)
		var prepared atomic.Uint64
		r.drop(func(m transport.Message) bool {
			if m.Method == transport.SplitReady {
				prepared.CompareAndSwap(0, source.LastIndex())
			}
			// The preparation commits without the follower, but the split waits until it has that entry.
			committing := prepared.Load() != 0 && target.LastIndex() >= prepared.Load()
			return committing && m.To == follower && m.Group == r.parent && slices.Contains(lost, m.Method)
		})
		if err := r.outcome(follower, r.begin(leader)); err != nil {
			r.t.Fatal(err)
		}
		return follower
	}
}

func stallCatalog(r *splitRig) cluster.NodeID {
	leader, follower := r.bystander()
	r.drop(func(m transport.Message) bool { return m.To == follower && m.Group == cluster.CatalogGroup })
	r.splitAll(leader)
	r.awaitState(follower, true)
	return follower
}

var splitStages = []struct {
	name  string
	stall splitStage
	// recovered is how many partitions the stalled node's disk yields by itself.
	recovered int
}{
	{"prepared", stallPrepared, 1},
	{"unpublished", stallUnpublished, 2},
	{"commit not received", stallFollower(transport.RaftAppend, transport.RaftIdle), 1},
	{"commit not applied", stallFollower(transport.RaftIdle), 2},
	{"catalog behind", stallCatalog, 2},
}

func TestSplitUnderWrites(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		var writers sync.WaitGroup
		var done atomic.Bool
		for _, id := range abc {
			writers.Go(func() {
				for n := 0; !done.Load(); n++ {
					key := fmt.Sprint(n%6*3 + int(id[0]-'a'))
					r.put(id, "orders", key, fmt.Sprint(n))
					if got := r.get(id, "orders", key); got != fmt.Sprint(n) {
						r.t.Errorf("item %s is %q after a write of %d", key, got, n)
					}
					time.Sleep(3 * time.Millisecond)
				}
			})
		}
		r.splitAll("b")
		r.splitAll("b")
		done.Store(true)
		writers.Wait()
		r.fill("c", "new")
		for _, id := range abc {
			r.intact(id, 4, "new")
		}
		var published uint64
		for id, n := range r.nodes {
			stats := n.Splitter.Stats()
			published += stats.Outcomes[split.Outcome{Reason: catalog.SplitManual, Outcome: "published"}]
			if stats.PauseMax > time.Second { // of virtual time
				r.t.Errorf("a split at node %s waited %v for an election timeout", id, stats.PauseMax)
			}
		}
		if published != 3 {
			r.t.Errorf("counted %d splits, want 3", published)
		}
	})
}

func TestSplitResumesAfterRestart(t *testing.T) {
	for _, stage := range splitStages[:3] {
		t.Run(stage.name, func(t *testing.T) {
			withSplitRig(t, func(r *splitRig) {
				stage.stall(r)
				r.stopAll()
				r.dropNothing()
				r.start(3, abc...)
				for _, id := range abc {
					r.intact(id, 2, "old")
				}
			})
		})
	}
}

func TestNewLeaderEndsSplit(t *testing.T) {
	for i, stage := range splitStages[:2] {
		t.Run(stage.name, func(t *testing.T) {
			withSplitRig(t, func(r *splitRig) {
				old := stage.stall(r)
				r.stop(old)
				r.dropNothing()
				leader, _ := r.roles(r.parent)
				r.intact(leader, 1+i, "old") // a prepared split is canceled, because a voter is down
				if why := r.nodes[leader].Catalog().State().Groups[r.parent].SplitFailure; i == 0 && !strings.Contains(why, "node "+string(old)) {
					r.t.Errorf("the split failed with %q, which does not name node %s", why, old)
				}
				r.fill(leader, "new")

				r.dirs[old] = r.t.TempDir()
				r.start(3, old)
				r.settles("the disk is replaced", 5*time.Minute, even)
				r.splitAll(leader)
				r.intact(old, 2+2*i, "new")
			})
		})
	}
}

func TestDeleteTableDuringSplit(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.splitAll("a")
		r.parent = r.orders("a").Partitions[1].Group
		at := stallUnpublished(r)
		r.update(at, func(t *catalog.Table) { t.Status = catalog.Deleting })
		if _, err := r.nodes[at].Splitter.Begin(r.t.Context(), r.orders(at).Partitions[0].Group, nil, catalog.SplitManual); storage.KindOf(err) != storage.ResourceInUse {
			r.t.Errorf("a split of a table that is being deleted: %v", err)
		}
		r.dropNothing()
		for id, n := range r.nodes {
			r.await("node "+string(id)+" to destroy its peers", func() bool { return len(n.Host().Groups()) == 1 && r.orders(id) == nil })
		}
	})
}

func TestDrainCancelsSplit(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		at := stallPrepared(r)
		parent := r.orders(at).Partitions[0]
		if err := r.nodes[at].Rebalancer.Decommission(r.t.Context(), "c", catalog.Drained, true); err != nil {
			r.t.Fatal(err)
		}
		if err := r.outcome(at, parent); storage.KindOf(err) != storage.Unavailable || !strings.Contains(err.Error(), "node c is being drained") {
			r.t.Errorf("the split ended with %v", err)
		}
		r.await("the drain", func() bool { return len(r.nodes["c"].Host().Groups()) == 0 })
		r.intact("a", 1, "old")
	})
}

func TestMaintenanceFollowsSplit(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		active := func() bool { return r.orders("a").Status == catalog.Active && r.orders("a").OpenStream() != nil }
		r.update("a", func(t *catalog.Table) {
			t.StartStream("NEW_IMAGE", time.Now().UnixMilli())
			t.Status, t.Epoch = catalog.Updating, t.Epoch+1
		})
		r.await("the stream", active)
		r.fill("a", "parent")

		n := r.nodes[stallUnpublished(r)]
		r.update(n.ID(), func(t *catalog.Table) { t.Expires, t.Status, t.Epoch = "ttl", catalog.Updating, t.Epoch+1 })
		stale := r.orders(n.ID())
		ctx, cancel := context.WithTimeout(r.t.Context(), 3*time.Second)
		defer cancel()
		if err := n.Maintenance.ApplySettings(ctx, stale); err == nil || r.orders(n.ID()).Status == catalog.Active {
			r.t.Errorf("the settings count as applied before the children have them: %v", err)
		}
		r.dropNothing()
		if err := n.Maintenance.ApplySettings(r.t.Context(), stale); err != nil {
			r.t.Fatal(err)
		}
		r.intact("a", 2, "parent")
		r.await("the table to be ACTIVE", active)
		r.fill("a", "child")

		r.update(n.ID(), func(t *catalog.Table) { t.Status = catalog.Deleting })
		var deleted *catalog.Table
		r.await("the items to be deleted", func() bool {
			deleted = n.Catalog().State().Past[stale.ID]
			return deleted != nil && !slices.ContainsFunc(n.Host().Groups()[1:], func(g *group.Group) bool { return g.Machine().Meta().Items > 0 })
		})
		purged, more, err := n.Maintenance.Purge(r.t.Context(), deleted, command.TrimRequest{Target: command.PurgeStream}, time.Now().Add(time.Minute))
		if purged != 2*splitItems || more || err != nil {
			r.t.Errorf("purged %d records of parent and children, want %d (more: %t, error: %v)", purged, 2*splitItems, more, err)
		}
	})
}
