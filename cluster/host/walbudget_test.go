package host_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/host"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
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

func TestIdleWALShrinksOnceAllPeersHaveIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newWALRegion(t, 3)
		r.configure = func(o *host.Options) { o.Level = func() command.Level { return command.NinthLevel } }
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

func TestSnapshotOfBusyGroupWithinWALBudget(t *testing.T) {
	for _, dies := range []bool{false, true} {
		t.Run(fmt.Sprint("follower dies: ", dies), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newWALRegion(t, 2)
				x := &transfer{region: r, leader: r.nodes[0], target: r.nodes[1]}
				r.configure = func(o *host.Options) {
					o.Level = func() command.Level { return command.NinthLevel }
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
