package host_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	// transferItem fills a chunk.
	transferItem = 200_000
	plentyOfDisk = 1 << 39
)

// transfer is a leader with data, and a new peer that needs a snapshot of it.
type transfer struct {
	*region
	leader, target *node
	size           uint64
}

// newTransfer prepares a snapshot that takes 20 s because of the bandwidth of one node.
func newTransfer(t *testing.T, items int, limited cluster.NodeID, trailingBytes int, configure ...func(*host.Options)) *transfer {
	r := newRegion(t, 2)
	x := &transfer{region: r, leader: r.nodes[0], target: r.nodes[1], size: uint64(items * transferItem)}
	r.tuning = group.Tuning{SnapshotInterval: time.Second, SnapshotThreshold: 2, TrailingLogs: 2, TrailingBytes: trailingBytes}
	r.configure = func(o *host.Options) {
		if o.Node == limited {
			o.SnapshotBandwidth = host.NewBandwidth(int64(x.size / 20))
		}
		for _, f := range configure {
			f(o)
		}
	}
	x.target.free.Store(plentyOfDisk)
	r.start()
	r.create(r.birth(g1, 1))
	r.leader(g1)
	for i := range items {
		x.leader.mustPut(g1, fmt.Sprint("k", i), strings.Repeat("v", transferItem))
	}
	return x
}

func (x *transfer) begin() {
	peer := cluster.PeerID{Node: x.target.id, Replica: uint64(len(x.nodes))}
	if err := x.target.host.CreateEmpty(g1, peer); err != nil {
		x.t.Fatal(err)
	}
	c, err := x.leader.group(g1).Configuration()
	if err == nil {
		err = x.leader.group(g1).AddNonvoter(background, peer, c.Index)
	}
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *transfer) awaitHalf() {
	x.t.Helper()
	x.eventually("half of the snapshot arrives", func() bool { return x.target.host.SnapshotStats().ReceivedBytes >= x.size/2 })
}

func (x *transfer) awaitEnd() {
	x.t.Helper()
	x.eventually("the peer catches up", func() bool {
		g, ok := x.target.host.Group(g1)
		return ok && g.Machine().Meta().AppliedIndex == x.leader.group(g1).Machine().Meta().AppliedIndex
	})
	x.same(g1, x.nodes...)
}

// write adds small entries for a while, so that the leader compacts its log.
func (x *transfer) write(d time.Duration) {
	for begun := time.Now(); time.Since(begun) < d; time.Sleep(500 * time.Millisecond) {
		x.leader.mustPut(g1, "small", time.Now().String())
	}
}

// holdsPartial reports whether the target stores anything beyond its empty peer's keyspace.
func (x *transfer) holdsPartial() bool {
	view := x.target.engine.View()
	defer view.Close()
	it := view.Iterate(layout.KeyspacePrefix(keyspaceOf(x.target)+1), nil, false)
	defer it.Close()
	return it.Next()
}

func TestInterruptedSnapshot(t *testing.T) {
	cut := func(x *transfer) { x.cutOff(x.target); x.write(20 * time.Second); x.net.HealAll() }
	// The node is away for longer than a snapshot without progress is retried.
	kill := func(x *transfer) { x.target.kill(seeded()); x.write(70 * time.Second); x.target.start() }
	for name, interrupt := range map[string]func(*transfer){"broken connection": cut, "kill": kill} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				x := newTransfer(t, 20, "n1", 0)
				x.begin()
				x.awaitHalf()
				interrupt(x)
				x.awaitEnd()
				got, sent := x.target.host.SnapshotStats(), x.leader.host.SnapshotStats().SentBytes
				if got.Resumed != 1 || got.Installed != 1 || sent >= x.size*13/10 {
					t.Errorf("%+v after %d bytes were sent for a snapshot of %d", got, sent, x.size)
				}
			})
		})
	}
}

// The new leader's state differs, so none of the old leader's chunks may be kept.
func TestNewLeaderRestartsASnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const items = 10
		r := newRegion(t, 3)
		x := &transfer{region: r, target: r.nodes[2], size: items * transferItem}
		r.configure = func(o *host.Options) {
			o.SnapshotBandwidth = host.NewBandwidth(int64(x.size / 20))
		}
		x.target.free.Store(plentyOfDisk)
		r.start()
		r.create(r.birth(g1, 2))
		x.leader = r.leader(g1)
		fill := func(letter string) {
			for i := range items {
				x.leader.mustPut(g1, fmt.Sprint("k", i), strings.Repeat(letter, transferItem))
			}
		}
		fill("v")
		x.begin()
		x.awaitHalf()
		fill("w")
		if err := x.leader.group(g1).TransferLeadership(background, cluster.PeerID{}); err != nil {
			t.Fatal(err)
		}
		x.leader = r.leader(g1, x.leader)
		x.awaitEnd()
		if got, sent := x.target.host.SnapshotStats(), x.leader.host.SnapshotStats().SentBytes; got.Installed != 1 || sent < x.size {
			t.Errorf("%+v after the new leader sent %d bytes for a snapshot of %d", got, sent, x.size)
		}
	})
}

func TestReceiverLimitsSnapshotBandwidth(t *testing.T) {
	bubble(t, func(t *testing.T) {
		x := newTransfer(t, 10, "n2", 0)
		begun := time.Now()
		x.begin()
		x.awaitEnd()
		if took := time.Since(begun); took < 19*time.Second || took > 25*time.Second {
			t.Errorf("the transfer took %v, want about 20 s", took)
		}
	})
}

// The receiver stops reading, but its connection stays up.
func TestStalledSnapshotIsRetried(t *testing.T) {
	bubble(t, func(t *testing.T) {
		x := newTransfer(t, 10, "", 0)
		x.target.stop()
		x.configure = func(o *host.Options) { o.SnapshotBandwidth = host.NewBandwidth(1) }
		x.target.start()
		x.begin()
		for want, pause := range []time.Duration{4 * time.Minute, 2 * time.Minute} {
			time.Sleep(pause)
			if got := x.target.host.SnapshotStats(); got.Resumed != uint64(want) {
				t.Errorf("%+v, want %d resumed", got, want)
			}
		}
	})
}

func TestAbandonedSnapshotIsDeleted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		x := newTransfer(t, 4, "n1", 0)
		x.begin()
		x.awaitHalf()
		x.leader.stop()
		x.target.stop()
		x.target.start()
		time.Sleep(9*time.Minute + 30*time.Second)
		if !x.holdsPartial() {
			t.Fatal("the incomplete snapshot was deleted too early")
		}
		x.eventually("the incomplete snapshot is deleted", func() bool { return !x.holdsPartial() })
	})
}

// The leader keeps its log while the follower catches up after the snapshot.
func TestLogIsKeptAfterSnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		x := newTransfer(t, 4, "n1", 0)
		x.net.SetDelay("n1", "n2", 100*time.Millisecond, 0)
		x.begin()
		x.awaitHalf()
		for i := range 6000 { // several seconds of round trips
			x.leader.mustPut(g1, "small", fmt.Sprint(i))
		}
		for begun := time.Now(); x.target.host.SnapshotStats().Installed == 0 && time.Since(begun) < time.Minute; {
			x.write(time.Second)
		}
		x.write(10 * time.Second)
		x.awaitEnd()
		if got := x.target.host.SnapshotStats(); got.Installed != 1 {
			t.Errorf("%+v, want one snapshot", got)
		}
		x.write(10 * time.Second)
		log, _ := x.leader.log.Lookup(g1)
		if first, err := log.FirstIndex(); err != nil || first < 6000 {
			t.Errorf("the log still starts at %d: %v", first, err)
		}
	})
}

func TestLogIsKeptWithinALimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		x := newTransfer(t, 4, "n1", 10_000)
		x.begin()
		x.awaitHalf()
		index := x.leader.group(g1).LastIndex()
		for range 8 { // twice the partition's size
			x.leader.mustPut(g1, "k0", strings.Repeat("w", transferItem))
		}
		x.write(7 * time.Second)
		log, _ := x.leader.log.Lookup(g1)
		if first, err := log.FirstIndex(); err != nil || first <= index {
			t.Errorf("the log still starts at %d: %v", first, err)
		}
		x.awaitEnd()
		if got := x.target.host.SnapshotStats(); got.Installed != 1 || got.Resumed != 0 {
			t.Errorf("%+v, want only a new snapshot to be installed", got)
		}
	})
}

// tightSpace returns a free space within 1 MiB of where the disk begins to be nearly full.
func (n *node) tightSpace() (tight uint64) {
	for spaceState := engine.Full; spaceState >= engine.Tight; _, spaceState, _ = n.engine.Space() {
		tight += 1 << 20
		n.free.Store(tight)
	}
	return tight
}

func TestSnapshotNeedsDiskSpaceForTheJournal(t *testing.T) {
	bubble(t, func(t *testing.T) {
		x := newTransfer(t, 1, "", 0)
		register := command.Command{Kind: command.Journal, Journal: &command.JournalRequest{Op: command.JournalRegister, Region: "here", Name: "c", MaxBacklog: 1 << 30}}
		x.leader.group(g1).Propose(register.Append(nil), func(command.Result, error) {})
		for i := range 100 {
			x.leader.mustPut(g1, "k0", strings.Repeat("v", transferItem+i))
		}
		x.target.free.Store(x.target.tightSpace() + 50*transferItem)
		x.begin()
		time.Sleep(5 * time.Second)
		if sent := x.leader.host.SnapshotStats().SentBytes; sent > 0 {
			t.Fatalf("%d bytes were sent of a snapshot that does not fit", sent)
		}
		x.target.free.Store(plentyOfDisk)
		x.awaitEnd()
	})
}

func TestSnapshotNeedsDiskSpace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		x := newTransfer(t, 90, "n1", 0)
		tight := x.target.tightSpace()
		x.target.free.Store(tight + x.size/2)
		x.begin()
		time.Sleep(5 * time.Second)
		if sent := x.leader.host.SnapshotStats().SentBytes; sent > 0 {
			t.Fatalf("%d bytes were sent of a snapshot that does not fit", sent)
		}
		x.target.free.Store(plentyOfDisk)
		x.eventually("the snapshot starts to arrive", x.holdsPartial)
		x.target.free.Store(tight + x.size/2)
		x.eventually("the incomplete snapshot is deleted", func() bool { return !x.holdsPartial() })
		if got := x.target.host.SnapshotStats(); got.Installed != 0 {
			t.Fatalf("%+v, want the snapshot to be stopped", got)
		}
		x.target.free.Store(plentyOfDisk)
		time.Sleep(time.Minute)
		x.awaitEnd()
	})
}

// Below VersionCompression, TestSnapshotNeedsDiskSpace shows that the same snapshot is refused.
func TestCompressibleSnapshotNeedsLessDiskSpace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		x := newTransfer(t, 90, "", 0, func(o *host.Options) {
			o.Level = func() command.ClusterVersion { return command.VersionCompression }
		})
		if err := x.leader.engine.Checkpoint(); err != nil {
			t.Fatal(err)
		}
		x.target.free.Store(x.target.tightSpace() + x.size/100)
		x.begin()
		time.Sleep(5 * time.Second)
		if sent := x.leader.host.SnapshotStats().SentBytes; sent > 0 {
			t.Fatalf("%d bytes were sent of a snapshot that does not fit even when compressed", sent)
		}
		x.target.free.Store(x.target.tightSpace() + x.size/2)
		x.awaitEnd()
	})
}

func TestSnapshotThatRanOutOfSpaceTwiceMustFitUncompressed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		x := newTransfer(t, 90, "n1", 0, func(o *host.Options) {
			o.Level = func() command.ClusterVersion { return command.VersionCompression }
		})
		if err := x.leader.engine.Checkpoint(); err != nil {
			t.Fatal(err)
		}
		tight := x.target.tightSpace()
		x.target.free.Store(tight + x.size/2)
		x.begin()
		for range 2 {
			x.eventually("the snapshot starts to arrive", x.holdsPartial)
			x.target.free.Store(tight + x.size/100)
			x.eventually("the incomplete snapshot is deleted", func() bool { return !x.holdsPartial() })
			x.target.free.Store(tight + x.size/2)
			time.Sleep(55 * time.Second)
		}
		for range 100 {
			if time.Sleep(time.Second); x.holdsPartial() || len(x.target.host.RefusedSnapshots()) != 1 {
				t.Fatal("the snapshot is not refused")
			}
		}
		x.target.free.Store(tight + 2*x.size)
		x.eventually("the snapshot starts to arrive", x.holdsPartial)
		if x.target.host.RefusedSnapshots() != nil {
			t.Error("the refusal is still reported")
		}
		x.awaitEnd()
	})
}

func TestCatalogSnapshotDoesNotWaitForOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRegion(t, 2)
		r.configure = func(o *host.Options) { o.SnapshotBandwidth = host.NewBandwidth(transferItem) }
		r.start()
		leader, target := r.nodes[0], r.nodes[1]
		ids := []cluster.GroupID{g1, g1 + 1, g1 + 2, g1 + 3, cluster.CatalogGroup}
		for _, id := range ids {
			r.create(r.birth(id, 1))
			r.leader(id)
			for i := 0; i < 6 && id != cluster.CatalogGroup; i++ {
				leader.mustPut(id, fmt.Sprint("k", i), strings.Repeat("v", transferItem))
			}
		}
		for _, id := range ids {
			peer := cluster.PeerID{Node: target.id, Replica: 2}
			if err := errors.Join(target.host.CreateEmpty(id, peer), leader.group(id).AddNonvoter(background, peer, 0)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(500 * time.Millisecond)
		}
		r.eventually("a snapshot arrives", func() bool { return target.host.SnapshotStats().Installed > 0 })
		if target.group(cluster.CatalogGroup).Machine().Meta().AppliedIndex == 0 {
			t.Error("a large snapshot arrived before that of the catalog")
		}
	})
}
