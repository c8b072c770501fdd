package node_test

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// slowRegion is three nodes with a table, whose log syncs can be delayed.
type slowRegion struct {
	*region
	delays map[cluster.NodeID]*atomic.Int64
	// target leads the catalog and one partition at first.
	target cluster.NodeID
	others []cluster.NodeID
}

func runSlowRegion(t *testing.T, hibernateAfter time.Duration, test func(*slowRegion)) {
	synctest.Test(t, func(t *testing.T) {
		r := &slowRegion{region: newRegion(t), delays: map[cluster.NodeID]*atomic.Int64{}}
		defer r.stopAll()
		r.leading.Few, r.leading.Home = 1, 10*time.Second
		r.configure = func(c *node.Config) {
			disk, delay := memfs.New(), new(atomic.Int64)
			disk.Intercept(func(op memfs.Op) error {
				if op.Kind == memfs.Sync {
					time.Sleep(time.Duration(delay.Load()))
				}
				return nil
			})
			r.delays[c.ID], c.LogFS, c.Group.HibernateAfter = delay, disk, hibernateAfter
		}
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		time.Sleep(15 * time.Second)
		for id, n := range r.nodes {
			if g, _ := n.Host().Group(cluster.CatalogGroup); g.IsLeader() {
				r.target = id
			} else {
				r.others = append(r.others, id)
			}
		}
		if r.leads(r.target) < 2 {
			t.Fatalf("node %s leads only the catalog", r.target)
		}
		test(r)
	})
}

func (r *slowRegion) delay(d time.Duration, ids ...cluster.NodeID) {
	for _, id := range ids {
		r.delays[id].Store(int64(d))
	}
}

func (r *slowRegion) leads(id cluster.NodeID) (groups int) {
	for _, g := range r.nodes[id].Host().Groups() {
		if g.IsLeader() {
			groups++
		}
	}
	return groups
}

// stable fails the test if any group holds an election while f runs.
func (r *slowRegion) stable(when string, f func()) {
	r.t.Helper()
	terms := func() map[cluster.GroupID]uint64 {
		terms := map[cluster.GroupID]uint64{}
		for _, n := range r.nodes {
			for _, g := range n.Host().Groups() {
				terms[g.ID()] = max(terms[g.ID()], g.Term())
			}
		}
		return terms
	}
	before := terms()
	f()
	if after := terms(); !maps.Equal(before, after) {
		r.t.Errorf("%s, the terms went from %v to %v", when, before, after)
	}
}

// write runs clients on the target node until the result is called.
func (r *slowRegion) write(clients int, pause time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	router := r.nodes[r.target].Router()
	table, _ := router.Table("orders")
	for i := range clients {
		it, k := key(r.t, table, fmt.Sprint(i))
		wg.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(pause) {
				_, _ = router.Execute(ctx, table, &command.Command{Kind: command.Put, Key: k, Item: item.Encode(it)}) // only load
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

func TestLeadersLeaveASlowDisk(t *testing.T) {
	for _, c := range []struct {
		name    string
		clients int
		sync    time.Duration
	}{{"hibernating", 0, time.Second}, {"busy", 6, time.Second}, {"very slow", 6, 3 * time.Second}} {
		t.Run(c.name, func(t *testing.T) {
			runSlowRegion(t, 3*time.Second, func(r *slowRegion) {
				defer r.write(c.clients, 900*time.Millisecond)()
				r.delay(c.sync, r.target)
				time.Sleep(25 * time.Second)
				if disk := r.nodes[r.target].StatusCollector.Local().Disk; !disk.Slow || disk.SyncMillis != c.sync.Milliseconds() {
					r.t.Errorf("the status is %+v", disk)
				}
				if n := r.leads(r.target); n > 0 {
					r.t.Fatalf("the slow node still leads %d groups", n)
				}
				// Both its clients and its being the home node would otherwise bring leaders back.
				r.stable("while the disk is slow", func() { time.Sleep(30 * time.Second) })
				r.delay(0, r.target)
				r.stable("just after the disk has recovered", func() { time.Sleep(45 * time.Second) })
				time.Sleep(45 * time.Second)
				if r.leads(r.target) < 2 || r.nodes[r.target].StatusCollector.Local().Disk.Slow {
					r.t.Errorf("the recovered node leads %d groups", r.leads(r.target))
				}
			})
		})
	}
}

func TestNoTransferToASlowDisk(t *testing.T) {
	runSlowRegion(t, 0, func(r *slowRegion) {
		r.delay(time.Second, r.target)
		time.Sleep(25 * time.Second)
		r.stable("when the slow node is told to campaign", func() {
			for _, g := range r.nodes[r.others[0]].Host().Groups() {
				slow, _ := r.nodes[r.target].Host().Group(g.ID())
				if g.TransferLeadership(r.t.Context(), slow.Peer()) == nil {
					r.t.Errorf("group %v was transferred to the slow node", g.ID())
				}
			}
		})
		if err := r.nodes[r.others[0]].Drain(r.t.Context()); err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(time.Second)
		if got, all := r.leads(r.others[1]), len(r.nodes[r.others[1]].Host().Groups()); got != all {
			r.t.Errorf("the healthy node leads %d of %d groups after a drain", got, all)
		}
	})
}

func TestLeadersStayIfMovingCannotHelp(t *testing.T) {
	runSlowRegion(t, 0, func(r *slowRegion) {
		r.stable("after one slow sync", func() {
			r.delay(9*time.Second, r.target)
			time.Sleep(5 * time.Second)
			r.delay(0, r.target)
			time.Sleep(15 * time.Second)
		})
		if r.nodes[r.target].StatusCollector.Local().Disk.Slow {
			r.t.Error("one sync makes the disk slow")
		}
		r.stable("with all disks slow", func() {
			r.delay(time.Second, "a", "b", "c")
			time.Sleep(30 * time.Second)
			// Heartbeats queue behind a follower's syncs, so writes at a second each would outlast the lease.
			r.delay(600*time.Millisecond, "a", "b", "c")
			time.Sleep(time.Second)
			for i := range 10 {
				r.put(r.target, "orders", fmt.Sprint(i), "slow")
				time.Sleep(time.Second)
			}
		})
		r.stable("with one healthy disk", func() {
			r.delay(0, r.others[0])
			time.Sleep(80 * time.Second)
		})
	})
}
