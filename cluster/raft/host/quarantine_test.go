package host_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/repair/peerrepair"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// repairRig runs a node's Repairer, and stands between it and the engine.
type repairRig struct {
	*peerrepair.Repairer
	*engine.Engine
	node *node
	dir  string
	stop func()
	// unreadable presents wrong bytes as an I/O error, and full makes discarding fail.
	unreadable, full atomic.Bool
}

func newRepairRig(n *node) *repairRig {
	r := &repairRig{node: n, dir: n.region.t.TempDir()}
	if n.repair != nil {
		r.dir = n.repair.dir
		r.unreadable.Store(n.repair.unreadable.Load())
	}
	r.Repairer = peerrepair.New(&datadir.Options{ID: n.id, Dir: r.dir, Logger: slog.New(slog.NewTextHandler(n.region.t.Output(), nil))})
	return r
}

func (r *repairRig) start(fatal func(error)) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	r.Engine, r.stop = r.node.engine, func() { cancel(); wg.Wait() }
	wg.Go(func() {
		r.Run(ctx, peerrepair.Options{
			Engine: r, Host: r.node.host, Fatal: fatal, Now: time.Now,
			Catalog:     func() *catalog.State { return &catalog.State{} },
			LoseDerived: func(_ keyspace.Loss, discard func() error) error { return discard() },
		})
	})
}

func (r *repairRig) LocateDamage(ctx context.Context) ([]engine.Damage, error) {
	found, err := r.Engine.LocateDamage(ctx)
	for i := range found {
		found[i].Unreadable = r.unreadable.Load()
	}
	return found, err
}

func (r *repairRig) DiscardDamage(ctx context.Context, d engine.Damage) error {
	if r.full.Load() {
		return engine.ErrDiskFull
	}
	return r.Engine.DiscardDamage(ctx, d)
}

const hurt, spared cluster.GroupID = 5, 6

// withRepairs runs a test on two groups whose items fill several blocks of an SSTable.
func withRepairs(t *testing.T, nodes int, test func(*region)) {
	bubble(t, func(t *testing.T) {
		r := newRegion(t, nodes)
		r.repairs = true
		r.start()
		for _, id := range []cluster.GroupID{hurt, spared} {
			r.create(r.birth(id, nodes))
			for i := range 9 {
				r.leader(id).mustPut(id, fmt.Sprint(i), fmt.Sprintf("item-%d-%d-%s", id, i, strings.Repeat("x", 5000)))
			}
			r.same(id, r.nodes...)
		}
		for _, n := range r.nodes {
			n.stop()
		}
		r.start()
		r.leader(hurt)
		test(r)
	})
}

// damage flips a bit in an item of group hurt.
func (n *node) damage(key int) (restore func()) {
	_, restore = clustertest.FlipBitIn(n.region.t, filepath.Join(n.dir, "*.sst"), fmt.Sprintf("item-%d-%d-", hurt, key))
	return restore
}

func (n *node) scrub() error { return n.engine.Verify(context.Background(), func(int64) {}) }

func (n *node) awaitFinding(state finding.RepairState, text string) {
	n.region.t.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		all := n.repair.Findings()
		if len(all) == 1 && all[0].State == state && strings.Contains(all[0].Detail+all[0].Remedy, text) {
			return
		}
		if time.Now().After(end) {
			n.region.t.Fatalf("node %s reports %+v, want one finding that is %s and says %q", n.id, all, state, text)
		}
	}
}

func (n *node) quarantined() bool {
	g, ok := n.host.Group(hurt)
	return ok && errors.Is(g.Damage(), host.ErrQuarantined)
}

func TestApplyMeetsDamage(t *testing.T) {
	withRepairs(t, 3, func(r *region) {
		n := r.leader(hurt)
		other := n.group(spared)
		n.damage(4)
		_ = n.put(hurt, "4", "new") // it commits, but this peer cannot apply it
		n.awaitFinding(finding.Repaired, "were rebuilt")
		r.same(hurt, r.nodes...)
		if err := n.scrub(); err != nil || n.get(hurt, "4") != "new" || n.group(spared) != other {
			r.t.Errorf("the scrub returns %v; the other peer was restarted: %v", err, n.group(spared) != other)
		}
	})
}

func TestTwoDamagedPeersWithTheLongestLogs(t *testing.T) {
	withRepairs(t, 3, func(r *region) {
		leader := r.leader(hurt)
		healthy := r.others(leader)[0]
		time.Sleep(time.Second)
		healthy.stop()
		leader.mustPut(hurt, "late", "acknowledged")
		for _, n := range r.others(healthy) {
			n.damage(4)
			_ = n.scrub()
		}
		leader.awaitFinding(finding.Blocked, "Start any stopped nodes")
		leader.kill(seeded())
		leader.start()
		healthy.start()
		for _, n := range r.others(healthy) {
			n.awaitFinding(finding.Repaired, "were rebuilt")
		}
		r.leader(hurt)
		r.same(hurt, r.nodes...)
		if got := healthy.get(hurt, "late"); got != "acknowledged" {
			r.t.Errorf("the write that only the damaged peers had is %q", got)
		}
	})
}

func (n *node) damageMeta(m layout.Meta) {
	clustertest.FlipBitIn(n.region.t, filepath.Join(n.dir, "*.sst"), string(m.Append(nil)))
}

// rewrite gives both groups a new Meta between blocks of new items.
func (r *region) rewrite() {
	for _, id := range []cluster.GroupID{hurt, spared} {
		for i := range 9 {
			r.leader(id).mustPut(id, fmt.Sprint(i), strings.Repeat("y", 5000))
		}
		r.same(id, r.nodes...)
	}
}

// The Meta of group spared is in the SSTable's last block.
func TestTwoNodesStartWithDamagedMetadata(t *testing.T) {
	for _, id := range []cluster.GroupID{hurt, spared} {
		withRepairs(t, 3, func(r *region) {
			r.rewrite()
			for _, n := range r.nodes[:2] {
				m := n.group(id).Machine()
				n.stop()
				n.damageMeta(m.Meta())
			}
			for _, n := range r.nodes[:2] {
				n.start()
			}
			for _, n := range r.nodes[:2] {
				n.awaitFinding(finding.Repaired, "were rebuilt")
			}
			r.leader(id).mustPut(id, "late", "v")
			r.same(id, r.nodes...)
		})
	}
}

func TestStartFromAnOutdatedMetadataCopy(t *testing.T) {
	withRepairs(t, 3, func(r *region) {
		r.rewrite()
		for _, n := range r.nodes[:2] {
			clustertest.Must(r.t, n.host.Checkpoint(r.t.Context()))
			// The stop moves the Meta to an SSTable, and the log loses the copy that it makes.
			m, log := n.group(hurt).Machine(), n.fs.Lose(seeded())
			n.stop()
			n.fs = log
			n.damageMeta(m.Meta())
		}
		for _, n := range r.nodes[:2] {
			n.start()
		}
		for _, n := range r.nodes[:2] {
			n.awaitFinding(finding.Repaired, "were rebuilt")
		}
		r.leader(hurt).mustPut(hurt, "late", "v")
		r.same(hurt, r.nodes...)
	})
}

func TestSingleNodeStartsWithDamagedMetadata(t *testing.T) {
	withRepairs(t, 1, func(r *region) {
		r.rewrite()
		n := r.nodes[0]
		m := n.group(spared).Machine()
		n.stop()
		n.damageMeta(m.Meta())
		n.start()
		n.awaitFinding(finding.Blocked, "no other copy")
		r.leader(hurt).mustPut(hurt, "late", "v")
	})
}

func TestCrashBeforeDamageIsDiscarded(t *testing.T) {
	withRepairs(t, 1, func(r *region) {
		n := r.nodes[0]
		n.repair.full.Store(true)
		n.damage(4)
		_ = n.scrub()
		r.eventually("the peer is quarantined", n.quarantined)
		dir := n.dir
		n.kill(seeded())
		clustertest.Must(r.t, errors.Join(os.RemoveAll(dir), os.Rename(n.dir, dir))) // findings name paths
		n.dir = dir
		if n.start(); !n.quarantined() {
			r.t.Error("the peer serves again")
		}
		n.awaitFinding(finding.Blocked, "was discarded")
		clustertest.Must(r.t, n.scrub())

		n.stop()
		n.repair = nil // the saved findings are lost
		n.start()
		n.awaitFinding(finding.Blocked, "no other copy")
		r.leader(spared).mustPut(spared, "4", "new")
	})
}

func TestUnreadableFileOnAllNodesHeals(t *testing.T) {
	// The block of item 8 reaches into the next keyspace, so both peers fail to open.
	for _, tt := range []struct{ nodes, key int }{{1, 4}, {3, 4}, {1, 8}} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			withRepairs(t, tt.nodes, func(r *region) {
				var restores []func()
				leader := r.leader(hurt)
				for _, n := range r.nodes {
					n.repair.unreadable.Store(true)
					restores = append(restores, n.damage(tt.key))
					_ = n.scrub()
				}
				_ = leader.put(hurt, fmt.Sprint(tt.key), "new")
				r.eventually("the leader records the damage", func() bool { return leader.host.Unreadable(hurt) })
				leader.stop()
				leader.start()
				for _, n := range r.nodes {
					if n.awaitFinding(finding.Blocked, "keeps the file"); n.quarantined() {
						r.t.Errorf("node %s has given up its copy", n.id)
					}
					if !n.host.Unreadable(hurt) {
						r.t.Errorf("node %s reports its copy as readable", n.id)
					}
				}
				if tt.key != 8 {
					r.leader(spared).mustPut(spared, "4", "new")
				}
				for _, restore := range restores {
					restore()
				}
				for _, n := range r.nodes {
					n.awaitFinding(finding.Repaired, "no longer occurs")
				}
				time.Sleep(15 * time.Second)
				if got := r.leader(hurt).get(hurt, fmt.Sprint(tt.key)); got != "new" {
					r.t.Errorf("the item is %.20q", got)
				}
				r.same(hurt, r.nodes...)
			})
		})
	}
}

// The leader restarts without its finding, so it reports no damage until it reads the file again.
func TestUnreadableFileIsKeptIfAnotherNodeIsUnawareOfItsOwn(t *testing.T) {
	withRepairs(t, 3, func(r *region) {
		var restores []func()
		leader := r.leader(hurt)
		for _, n := range r.nodes {
			n.repair.unreadable.Store(true)
			restores = append(restores, n.damage(4))
			_ = n.scrub()
		}
		leader.stop()
		leader.repair.dir = r.t.TempDir()
		leader.start()
		time.Sleep(time.Minute)
		for _, n := range r.nodes {
			if n.quarantined() {
				r.t.Fatalf("node %s has given up its copy", n.id)
			}
			n.awaitFinding(finding.Blocked, "keeps the file")
		}
		for _, restore := range restores {
			restore()
		}
		for _, n := range r.nodes {
			n.awaitFinding(finding.Repaired, "no longer occurs")
		}
		r.leader(hurt).mustPut(hurt, "4", "new")
		r.same(hurt, r.nodes...)
	})
}

func TestUnreadableFileHealsBesideALastingOne(t *testing.T) {
	withRepairs(t, 1, func(r *region) {
		n := r.nodes[0]
		r.leader(spared).mustPut(spared, "large", "large-item"+strings.Repeat("x", 20_000))
		clustertest.Must(r.t, n.engine.Checkpoint())
		n.repair.unreadable.Store(true)
		clustertest.FlipBitIn(r.t, filepath.Join(n.dir, "*.values"), "large-item")
		restore := n.damage(4)
		_ = n.scrub()
		r.eventually("both peers are suspect", func() bool { return n.host.Unreadable(hurt) && n.host.Unreadable(spared) })
		restore()
		r.eventually("only one is", func() bool { return !n.host.Unreadable(hurt) && n.host.Unreadable(spared) })
	})
}

func TestUnreadableFileIsDiscardedIfNothingIsLost(t *testing.T) {
	for nodes, outcome := range map[int]string{1: "were deleted", 3: "were rebuilt"} {
		t.Run(outcome, func(t *testing.T) {
			withRepairs(t, nodes, func(r *region) {
				n := r.nodes[0]
				n.repair.unreadable.Store(true)
				n.damage(4)
				_ = n.scrub()
				if n.awaitFinding(finding.Repairing, ""); nodes == 1 {
					clustertest.Must(r.t, n.host.Destroy(hurt))
				}
				n.awaitFinding(finding.Repaired, outcome)
				clustertest.Must(r.t, n.scrub())
			})
		})
	}
}

// healthyElsewhere asks twice, because the first question only starts the other voters' reads.
func (n *node) healthyElsewhere(since time.Time) bool {
	n.host.HealthyElsewhere(n.region.t.Context(), hurt, since)
	time.Sleep(time.Second)
	return n.host.HealthyElsewhere(n.region.t.Context(), hurt, since)
}

func TestEarlierReadProvesNoHealthyCopy(t *testing.T) {
	withRepairs(t, 2, func(r *region) {
		r.same(hurt, r.nodes...)
		n := r.nodes[0]
		if !n.healthyElsewhere(time.Now().Add(-time.Second)) || n.host.HealthyElsewhere(r.t.Context(), hurt, time.Now()) {
			r.t.Error("only a read that begins after the given time must count")
		}
	})
}

// A file may hold keys of more partitions than another node can read within the lifetime of one read.
func TestSlowReadsConfirmAllCopiesAtOnce(t *testing.T) {
	withRepairs(t, 2, func(r *region) {
		const beyondLifetime = 11 * time.Minute
		r.same(hurt, r.nodes...)
		r.leader(spared)
		r.same(spared, r.nodes...)
		since := time.Now().Add(-time.Second)
		healthy := func(id cluster.GroupID) bool { return r.nodes[0].host.HealthyElsewhere(r.t.Context(), id, since) }
		r.eventually("the first copy is read", func() bool { return healthy(hurt) })
		resume := r.nodes[1].host.StallVerifications()
		healthy(spared)
		time.Sleep(beyondLifetime)
		resume()
		r.eventually("the second copy is read", func() bool { return healthy(spared) })
		if !healthy(hurt) {
			r.t.Error("the first read has expired during the second")
		}
		if time.Sleep(beyondLifetime); healthy(hurt) {
			r.t.Error("the reads never expire")
		}
	})
}

func TestPeerThatLacksItemsIsNoHealthyCopy(t *testing.T) {
	withRepairs(t, 2, func(r *region) {
		r.same(hurt, r.nodes...)
		since := time.Now().Add(-time.Second)
		before := r.nodes[0].healthyElsewhere(since)
		r.nodes[1].group(hurt).Machine().SetCountMismatch(&layout.CountMismatch{})
		if after := r.nodes[0].healthyElsewhere(since); !before || after {
			r.t.Errorf("healthy before the mismatch: %v, after: %v", before, after)
		}
	})
}

// Earlier releases send a snapshot whether or not it matches its counts.
func TestSnapshotOfADamagedSenderIsReported(t *testing.T) {
	withRepairs(t, 3, func(r *region) {
		leader := r.leader(hurt)
		n := r.others(leader)[0]
		snapshot, err := leader.group(hurt).Machine().Snapshot()
		clustertest.Must(r.t, err)
		defer snapshot.Close()
		m := snapshot.Meta()
		m.Items, m.AppliedIndex = m.Items+1, m.AppliedIndex+100
		header := binary.BigEndian.AppendUint32(snapshot.Header()[:1], crc32.Checksum(m.Append(nil), crc32.MakeTable(crc32.Castagnoli)))
		term, _ := leader.group(hurt).Leading()
		offer := binary.AppendUvarint([]byte{1, byte(hurt), byte(n.group(hurt).Peer().Replica)}, term)
		_, err = leader.transport.SendSnapshot(background, n.id, m.Append(append(offer, header...)), snapshot.Chunks(0))
		if c, _, _ := n.host.Copy(hurt); c.DamagedSender != leader.id {
			r.t.Errorf("after %v, the peer is %+v", err, c)
		}
	})
}
