package host_test

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	walSegment = 64 << 10
	walBudget  = 16 * walSegment
)

var walItem = strings.Repeat("v", 8000)

func newWALRegion(t *testing.T, nodes int) *region {
	r := newRegion(t, nodes)
	r.segmentBytes, r.budgetBytes, r.tuning.HibernateAfter = walSegment, walBudget, 5*time.Second
	return r
}

func (r *region) checkWAL(limit int64) {
	r.t.Helper()
	for _, n := range r.nodes {
		if s := n.log.Stats(); n.running && s.DiskBytes > limit {
			r.t.Fatalf("the WAL of %s exceeds %d bytes: %+v", n.id, limit, s)
		}
	}
}

// overwrite writes so many bytes to one item, and checks the budget meanwhile.
func (r *region) overwrite(id cluster.GroupID, bytes int) {
	r.t.Helper()
	for i := range bytes / len(walItem) {
		r.leader(id).mustPut(id, "k", fmt.Sprint(i, walItem))
		time.Sleep(20 * time.Millisecond)
		r.checkWAL(walBudget)
	}
}

func (r *region) awaitSame(id cluster.GroupID) {
	r.t.Helper()
	for _, n := range r.nodes {
		r.eventually("the peer catches up", func() bool {
			g, ok := n.host.Group(id)
			return ok && g.Machine().Meta().AppliedIndex == r.leader(id).group(id).LastIndex()
		})
	}
	r.same(id, r.nodes...)
}

func TestWALBudgetCostsOnlyBusyGroupsASnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const busy, quiet = g1, g1 + 1
		r := newWALRegion(t, 3)
		r.configure = func(o *host.Options) { o.CheckpointEvery = 1000 * time.Hour }
		r.start()
		r.create(r.birth(busy, 3))
		r.create(r.birth(quiet, 3))
		r.overwrite(quiet, walBudget/4)
		r.awaitSame(busy)
		down := r.nodes[2]
		down.stop()
		r.overwrite(quiet, 2*len(walItem))
		r.overwrite(busy, 3*walBudget)
		r.nodes[0].kill(seeded()) // it does not start if its log begins after its checkpoint
		r.nodes[0].start()
		down.start()
		r.awaitSame(busy)
		r.awaitSame(quiet)
		if got := down.host.SnapshotStats().Installed; got != 1 {
			t.Errorf("%d snapshots, want 1", got)
		}
	})
}

func TestLogIsKeptForAnAbsentPeer(t *testing.T) {
	const writes = 10_500
	for name, c := range map[string]struct {
		trailing   uint64
		cacheBytes int64
		snapshot   bool
	}{
		"by default":     {},
		"explicit limit": {trailing: 8192, snapshot: true},
		"little memory":  {cacheBytes: 256 << 10, snapshot: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRegion(t, 3)
				r.cacheBytes, r.tuning.TrailingLogs = c.cacheBytes, c.trailing
				r.tuning.SnapshotInterval, r.tuning.SnapshotThreshold = time.Second, 1
				r.start()
				r.create(r.birth(g1, 3))
				r.awaitSame(g1)
				leader := r.leader(g1)
				down := r.others(leader)[0]
				down.stop()
				leader.group(g1).PadTo(writes)
				r.eventually("the log grows", func() bool { return leader.group(g1).LastIndex() >= writes })
				leader.stop()
				leader.start()
				for range 2 {
					r.leader(g1).mustPut(g1, "k", "v")
					time.Sleep(15 * time.Second)
				}
				down.start()
				r.awaitSame(g1)
				if got := down.host.SnapshotStats().Installed; (got > 0) != c.snapshot {
					t.Errorf("%d snapshots", got)
				}
				// One write causes one attempt to truncate, for which the other follower must have reconnected too.
				time.Sleep(2 * time.Second)
				r.leader(g1).mustPut(g1, "k", "v")
				time.Sleep(15 * time.Second)
				for _, n := range r.nodes {
					if g := n.group(g1); g.LastIndex()-g.FirstIndex() > 8192 {
						t.Errorf("%s keeps the entries from %d to %d of a healthy group", n.id, g.FirstIndex(), g.LastIndex())
					}
				}
			})
		})
	}
}

// A nearly full disk stops the writes, so Raft never looks at the log again.
func TestNearlyFullDiskFreesTheLogOfAnAbsentPeer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newWALRegion(t, 3)
		r.tuning.TrailingLogs = 4
		for _, n := range r.nodes {
			n.free.Store(plenty)
		}
		r.start()
		r.create(r.birth(g1, 3))
		r.awaitSame(g1)
		leader := r.leader(g1)
		down, follower := r.others(leader)[0], r.others(leader)[1]
		down.stop()
		r.overwrite(g1, walBudget/3)
		follower.free.Store(tight)
		time.Sleep(65 * time.Second)
		entries := func(n *node) uint64 { return n.group(g1).LastIndex() - n.group(g1).FirstIndex() + 1 }
		if entries(follower) != 4 || entries(leader) < 40 {
			t.Errorf("the nearly full node keeps %d entries, and the other %d", entries(follower), entries(leader))
		}
		if s := follower.log.Stats(); s.DiskBytes > 3*walSegment {
			t.Errorf("the nearly full node has not freed its segments: %+v", s)
		}
	})
}

func TestIdleWALShrinksOnceAllPeersHaveIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newWALRegion(t, 3)
		r.start()
		r.create(r.birth(g1, 3))
		r.overwrite(g1, walBudget)
		down := r.others(r.leader(g1))[0]
		down.stop()
		r.overwrite(g1, walBudget/4)
		time.Sleep(70 * time.Second)
		down.start()
		r.awaitSame(g1)
		if got := down.host.SnapshotStats().Installed; got != 0 {
			t.Errorf("%d snapshots, want none", got)
		}
		g := r.leader(g1).group(g1)
		r.eventually("the group hibernates", g.Hibernating)
		for range 1300 {
			if time.Sleep(100 * time.Millisecond); !g.Hibernating() {
				t.Fatal("the group was woken")
			}
		}
		r.checkWAL(2 * walSegment)
		if files, err := down.fs.List("log"); err != nil || strings.Count(fmt.Sprint(files), ".log") != 2 {
			t.Errorf("files %v, %v; want two segments", files, err)
		}
		r.overwrite(g1, len(walItem))
		r.awaitSame(g1)
	})
}

// Two disks are rolled back while the third node is down, and the group then writes more than the budget.
func TestDivergenceIsDetectedAfterTruncation(t *testing.T) {
	for name, lost := range map[string]int{"nothing lost": 0, "one entry": 1, "longer, released log": 150} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newWALRegion(t, 3)
				r.start()
				r.create(r.birth(g1, 3))
				r.overwrite(g1, len(walItem))
				r.awaitSame(g1)
				survivor := r.nodes[2]
				rollbacks := []func(){r.nodes[0].copyDisk(), r.nodes[1].copyDisk()}
				r.overwrite(g1, lost*len(walItem))
				r.awaitSame(g1)
				survivor.stop()
				for _, rollBack := range rollbacks {
					rollBack()
				}
				r.nodes[0].start()
				r.nodes[1].start()
				for range 100 {
					r.leader(g1).mustPut(g1, "new", walItem)
					time.Sleep(30 * time.Millisecond)
				}
				survivor.start()
				if lost > 0 {
					r.eventually("the peer notices", func() bool { return survivor.host.Diverged(g1) })
					if survivor.get(g1, "new") != "" {
						t.Fatal("the diverged state was replaced")
					}
					survivor.host.AdoptGroupState(g1)
				}
				r.awaitSame(g1)
				history, err := survivor.group(g1).TermHistory(0)
				if forked := slices.ContainsFunc(history, func(e group.End) bool { return e.Term >= group.ForkTermGap }); err != nil || !forked {
					t.Errorf("history after the snapshot: %v, %v", history, err)
				}
			})
		})
	}
}

// copyDisk returns a function that stops the node and rolls its disk back to this moment.
func (n *node) copyDisk() (rollBack func()) {
	synctest.Wait()
	dir, fs := filepath.Join(n.region.t.TempDir(), "engine"), n.fs.Lose(seeded())
	if err := copyDir(dir, n.dir); err != nil {
		n.region.t.Fatal(err)
	}
	return func() {
		n.stop()
		n.dir, n.fs = dir, fs
	}
}

func TestTruncationKeepsTheMetaCopyUsable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newWALRegion(t, 1)
		r.start()
		r.create(r.birth(g1, 1))
		time.Sleep(65 * time.Second)
		r.overwrite(g1, walBudget)
		g := r.nodes[0].group(g1)
		log, _ := r.nodes[0].log.Lookup(g1)
		value, _ := log.Get([]byte("MetaCopy"))
		m, err := layout.DecodeMeta(bytes.TrimPrefix(value, layout.KeyspacePrefix(g.Machine().Keyspace())))
		if err != nil || m.AppliedIndex+1 < g.FirstIndex() || m.AppliedIndex > g.Durable() {
			t.Errorf("copy at %d, %v; the log begins at %d, checkpoint at %d", m.AppliedIndex, err, g.FirstIndex(), g.Durable())
		}
	})
}

func TestWALDebtWhileCheckpointsStall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newWALRegion(t, 1)
		n := r.nodes[0]
		r.start()
		r.create(r.birth(g1, 1))
		r.overwrite(g1, walBudget)
		if debt := n.host.WALDebt(); debt != 0 {
			t.Errorf("debt %v while truncation keeps up", debt)
		}
		resume := n.host.StallCheckpoints()
		for range 2 * walBudget / len(walItem) {
			n.mustPut(g1, "k", walItem)
		}
		synctest.Wait()
		if debt := n.host.WALDebt(); debt != 1 {
			t.Errorf("debt %v beyond the budget", debt)
		}
		resume()
		r.eventually("the debt ends without further writes", func() bool { return n.host.WALDebt() == 0 })
		r.checkWAL(walBudget)
	})
}

func TestConcurrentSnapshotsShareTheWALBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newWALRegion(t, 3)
		r.configure = func(o *host.Options) {
			o.SnapshotBandwidth = host.NewBandwidth(600_000)
		}
		r.start()
		ids, down := []cluster.GroupID{g1, g1 + 1}, r.nodes[2]
		for _, id := range ids {
			r.create(r.birth(id, 3))
		}
		down.stop()
		for i := range 120 {
			r.leader(ids[i%2]).mustPut(ids[i%2], fmt.Sprint(i), strings.Repeat("v", 50_000))
			time.Sleep(20 * time.Millisecond)
		}
		down.start()
		r.eventually("both snapshots finish under writes", func() bool {
			for _, id := range ids {
				if err := r.leader(id).put(id, "k", walItem); err != nil && storage.KindOf(err) != storage.Unavailable {
					t.Fatal(err)
				}
			}
			time.Sleep(150 * time.Millisecond)
			r.checkWAL(walBudget)
			return !slices.ContainsFunc(ids, func(id cluster.GroupID) bool { return down.group(id).LastIndex() < r.leader(id).group(id).LastIndex() })
		})
	})
}

func TestSnapshotOfBusyGroupWithinWALBudget(t *testing.T) {
	for _, dies := range []bool{false, true} {
		t.Run(fmt.Sprint("follower dies: ", dies), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newWALRegion(t, 2)
				x := &transfer{region: r, leader: r.nodes[0], target: r.nodes[1]}
				r.configure = func(o *host.Options) {
					if o.Node == x.leader.id {
						o.SnapshotBandwidth = host.NewBandwidth(400_000)
					}
				}
				r.start()
				r.create(r.birth(g1, 1))
				for i := range 120 { // 15 s of transfer
					r.leader(g1).mustPut(g1, fmt.Sprint(i), strings.Repeat("v", 50_000))
					time.Sleep(20 * time.Millisecond)
				}
				time.Sleep(time.Second)
				x.begin()
				var slowed bool
				for i := range 300 {
					err := x.leader.put(g1, "k", walItem)
					if err != nil && (i > 250 || storage.KindOf(err) != storage.Unavailable) {
						t.Fatalf("write %d: %v", i, err)
					}
					time.Sleep(100 * time.Millisecond)
					r.checkWAL(walBudget)
					if slowed = slowed || x.leader.host.WALStats().SlowedGroups > 0; slowed && dies {
						x.target.stop()
					}
				}
				if x.leader.host.WALStats().Slowdowns == 0 {
					t.Error("no slowdown was counted")
				}
				if got := x.target.host.SnapshotStats(); !slowed || !dies && got.Installed != 1 {
					t.Errorf("slowed: %v, %+v; want one snapshot with slowed writes", slowed, got)
				}
				if !dies {
					x.awaitEnd()
				}
			})
		})
	}
}
