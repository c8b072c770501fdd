package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

func TestRecoverDuringSplit(t *testing.T) {
	for _, stage := range splitStages {
		t.Run(stage.name, func(t *testing.T) {
			withSplitRig(t, func(r *splitRig) {
				id := stage.stall(r)
				r.stop(id)
				r.stopAll()
				var items int64
				disk := r.disk(id)
				r.configure(&disk)
				done, err := node.Recover(r.t.Context(), disk, func(*recovery.Assessment) error { return nil })
				if err != nil {
					r.t.Fatal(err)
				}
				for _, p := range done.Partitions {
					items += p.Items
				}
				if items != splitItems || len(done.Partitions) != stage.recovered {
					r.t.Errorf("recovered %+v", done.Partitions)
				}
				r.seed = gossipOn(string(id))
				r.start(3, id)
				r.intact(id, stage.recovered, "old")
				r.splitAll(id)
				r.intact(id, 2*stage.recovered, "old")
			})
		})
	}
}

// The plan is made before the commit at the end of the log is applied.
func TestRecoveryPlanMissesASplit(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		id := stallFollower(transport.RaftIdle)(r)
		r.stop(id)
		r.stopAll()
		disk := r.disk(id)
		r.configure(&disk)
		disk.ID, disk.Region = id, "eu"
		inventory, err := node.Inspect(disk)
		if err != nil {
			r.t.Fatal(err)
		}
		plan := node.PlanRecovery([]*recovery.Inventory{inventory}, nil)
		if err := node.ApplyRecovery(r.t.Context(), disk, plan, func(*catalog.Txn) bool { return false }); err != nil {
			r.t.Fatal(err)
		}
		r.start(3, id)
		r.intact(id, 2, "old")
	})
}

// The node first catches up from its ancestors' logs, and then without them.
func TestDiskRolledBackByTwoGenerations(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		old := []string{r.copyOf("c"), r.copyOf("c")}
		r.splitAll("a")
		r.splitAll("a")
		for i, dir := range old {
			r.stop("c")
			r.fill("a", fmt.Sprint(i))
			r.dirs["c"] = dir
			r.start(3, "c")
			r.intact("c", 4, fmt.Sprint(i))
			r.isReady(abc...)
			if retired := len(r.orders("a").Retired); i == 0 && retired != 3 {
				r.t.Fatalf("%d retired partitions, want 3", retired)
			}
			r.await("the deletion of the retired partitions", func() bool { return len(r.nodes["c"].Host().Groups()) == 5 })
		}
	})
}

// loseSplit splits the table and writes "new", then restarts a and b from disks that predate both. The
// disks are copied at one moment, so neither remembers a later state of the other.
func (r *splitRig) loseSplit() { r.loseSplitAnd(func() {}) }

// loseSplitAnd is loseSplit, and also loses what more does after the split.
func (r *splitRig) loseSplitAnd(more func()) {
	r.stop("a")
	r.stop("b")
	a, b := r.t.TempDir(), r.t.TempDir()
	if err := errors.Join(os.CopyFS(a, os.DirFS(r.dirs["a"])), os.CopyFS(b, os.DirFS(r.dirs["b"]))); err != nil {
		r.t.Fatal(err)
	}
	r.start(3, "a", "b")
	r.isReady(abc...)
	r.splitAll("a")
	r.fill("c", "new")
	r.intact("c", 2, "new")
	for i := range splitItems { // the leader may have served those reads, and c's copy will be the only one
		r.reaches("c", fmt.Sprint(i), "new")
	}
	more()
	r.stopAll()
	r.dirs["a"], r.dirs["b"] = a, b
	r.start(3, "a", "b")
}

// awaitRepair waits until all nodes are verified and have the same groups.
func (r *splitRig) awaitRepair(groups int) {
	r.t.Helper()
	r.await("the repair", func() bool {
		for _, n := range r.nodes {
			if n.Ready() != nil || len(n.Host().SuspectedRollbacks()) > 0 || len(n.Host().Groups()) != groups {
				return false
			}
			for _, g := range n.Host().Groups() {
				p := n.Catalog().State().Groups[g.ID()]
				if p == nil || p.TableID != g.Machine().Meta().Table || n.Host().Diverged(g.ID()) || !g.Fresh(time.Second) {
					return false
				}
			}
		}
		return true
	})
}

// The region has created another table by the time the node returns with the children.
func TestLostSplitIsRestored(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.loseSplit()
		r.isReady("a", "b")
		r.holds("a", "old", 0, splitItems)
		r.table("a", "other")
		r.put("a", "other", "k", "v")
		r.launch("c")
		r.awaitRepair(3)
		r.intact("c", 1, "new")
		if got := r.get("c", "other", "k"); got != "v" {
			r.t.Errorf("the other table has %q", got)
		}
		r.splitAll("a")
		r.intact("c", 2, "new")
	})
}

// The catalog is ahead of the parent, as after a rollback of only the parent's disks.
func TestParentLosesPublishedSplit(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		at := stallPrepared(r)
		left := r.orders(at).Partitions[0].Split.Left
		err := r.nodes[at].Catalog().Update(r.t.Context(), func(t *catalog.Txn) error {
			t.PublishSplit(r.parent, left, time.Now().UnixMilli())
			return nil
		})
		if err != nil {
			r.t.Fatal(err)
		}
		r.dropNothing()
		for _, id := range abc {
			r.intact(id, 2, "old")
		}
	})
}

func TestCatalogLosesCommittedSplit(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		at := stallUnpublished(r)
		left := r.orders(at).Partitions[0].Split.Left
		err := r.nodes[at].Catalog().Update(r.t.Context(), func(t *catalog.Txn) error {
			t.CancelSplit(r.parent, left, "")
			return nil
		})
		if err != nil {
			r.t.Fatal(err)
		}
		r.dropNothing()
		for _, id := range abc {
			r.intact(id, 2, "old")
		}
	})
}

// The catalog has lost the split and has given a child's id to another table. The children must stay
// as they are, so that deleting that table completes the split.
func TestCatalogReusesTheIDOfAChild(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		r.table("a", "other")
		at := stallUnpublished(r)
		parent := r.orders(at).Partitions[0]
		left := parent.Split.Left
		for _, n := range r.nodes {
			r.await("the child on every node", func() bool {
				_, running := n.Host().Group(left)
				return running
			})
		}
		clustertest.Update(r.t, r.nodes[at].Catalog(), func(t *catalog.Txn) {
			other := t.State().Tables["other"]
			peers := []cluster.PeerID{{Node: "a", Replica: 7}, {Node: "b", Replica: 8}, {Node: "c", Replica: 9}}
			t.CancelSplit(r.parent, left, "")
			t.DeletePartition(other.Partitions[0].Group)
			t.PutPartition(&catalog.Partition{Group: left, TableID: other.ID, Birth: peers, Peers: peers, NextReplica: 10})
		})
		r.dropNothing()
		leader, _ := r.roles(left)
		time.Sleep(5 * time.Second)
		child, _ := r.nodes[leader].Host().Group(left)
		if c, err := child.Configuration(); err != nil || !c.Consists(parent.Peers) {
			r.t.Errorf("the child has the members %v (%v), want %v", c.Members, err, parent.Peers)
		}
		r.unavailable("other")

		_, err := r.nodes[at].UpdateTable(r.t.Context(), "other", func(t *catalog.Table) error {
			t.Status = catalog.Deleting
			return nil
		})
		clustertest.Must(r.t, err)
		r.intact(at, 2, "old")
	})
}

// unavailable checks that no node reads or writes the first key range of a table.
func (r *splitRig) unavailable(name string) {
	for id, n := range r.nodes {
		table := n.Catalog().State().Tables[name]
		it, _ := key(r.t, table, "0")
		first := []byte{0}
		fails := func(what string, request func(context.Context) error) {
			ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
			defer cancel()
			if request(ctx) == nil {
				r.t.Errorf("node %s served %s of table %s", id, what, name)
			}
		}
		for _, consistent := range []bool{true, false} {
			fails("a read", func(ctx context.Context) error {
				_, err := n.Router().Get(ctx, table, first, consistent)
				return err
			})
			fails("a page", func(ctx context.Context) error {
				_, err := n.Router().Page(ctx, table, machine.PageRequest{Limit: 1}, consistent)
				return err
			})
		}
		fails("a write", func(ctx context.Context) error {
			_, err := n.Router().Execute(ctx, table, &command.Command{Kind: command.Put, Key: first, Item: item.Encode(it)})
			return err
		})
	}
}
