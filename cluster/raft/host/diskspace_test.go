package host_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
)

const mib = 1 << 20

// Free space thresholds for a 1 TiB disk and a 32 MiB engine.
const (
	plenty = 500 << 30
	tight  = 500 * mib
	full   = 200 * mib
)

// remove deletes at this node, which must lead.
func (n *node) remove(id cluster.GroupID, key string) error {
	done := make(chan error, 1)
	cmd := command.Command{Kind: command.Delete, Key: []byte(key)}
	n.group(id).Propose(cmd.Append(nil), func(result command.Result, err error) {
		if err == nil && result.Err != nil {
			err = result.Err
		}
		done <- err
	})
	return <-done
}

// newDiskRegion returns a region with one group on all nodes, and disks with adjustable free space.
func newDiskRegion(t *testing.T) (r *region, id cluster.GroupID) {
	return newDiskRegionWithTap(t, nil)
}

func newDiskRegionWithTap(t *testing.T, tap transport.Tap) (r *region, id cluster.GroupID) {
	r = newRegion(t, 3)
	r.tap = tap
	for _, n := range r.nodes {
		n.free.Store(plenty)
	}
	r.start()
	id = cluster.CatalogGroup + 1
	r.create(r.birth(id, 3))
	return r, id
}

// awaitDiskCheck waits until all nodes have measured their disks.
func awaitDiskCheck() {
	time.Sleep(10 * time.Second)
	synctest.Wait()
}

// Without a quorum with free space, a leader refuses growth with a specific error but
// serves reads and deletes. It recovers when space is freed.
func TestQuorumWithoutFreeSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, id := newDiskRegion(t)
		if err := r.leader(id).put(id, "a", "1"); err != nil {
			t.Fatal(err)
		}
		for _, n := range r.nodes[:2] {
			n.free.Store(tight)
		}
		awaitDiskCheck()
		leader := r.leader(id)
		if err := leader.put(id, "b", "1"); storage.KindOf(err) != storage.Full || !strings.Contains(err.Error(), "nearly full") {
			t.Errorf("a put: %v", err)
		}
		if _, err := leader.group(id).Machine().Get([]byte("a")); err != nil {
			t.Errorf("a read: %v", err)
		}
		if err := leader.remove(id, "a"); err != nil {
			t.Errorf("a deletion: %v", err)
		}
		r.nodes[0].free.Store(plenty)
		awaitDiskCheck()
		if err := r.leader(id).put(id, "b", "1"); err != nil {
			t.Errorf("a put with room again: %v", err)
		}
	})
}

// A single full node gives up leadership and accepts no entries. The others continue, and
// it catches up when it has space.
func TestOneFullNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, id := newDiskRegion(t)
		alone := r.leader(id)
		if err := alone.put(id, "a", "1"); err != nil {
			t.Fatal(err)
		}
		alone.free.Store(full)
		awaitDiskCheck()
		leader := r.leader(id)
		if leader == alone {
			t.Fatal("the full node still leads")
		}
		before := alone.group(id).LastIndex()
		for range 50 {
			if err := leader.put(id, "a", "2"); err != nil {
				t.Fatal(err)
			}
		}
		awaitDiskCheck()
		if after := alone.group(id).LastIndex(); after != before {
			t.Errorf("the full node took entries %d to %d", before+1, after)
		}
		if !alone.group(id).Fresh(5 * time.Second) {
			t.Error("the full node does not answer eventual reads")
		}
		alone.free.Store(plenty)
		r.eventually("the node to catch up", func() bool {
			return alone.group(id).Machine().Meta().AppliedIndex == leader.group(id).Machine().Meta().AppliedIndex
		})
	})
}

// Deletes succeed even when all disks are full.
func TestAllFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, id := newDiskRegion(t)
		if err := r.leader(id).put(id, "a", "1"); err != nil {
			t.Fatal(err)
		}
		for _, n := range r.nodes {
			n.free.Store(full)
		}
		awaitDiskCheck()
		leader := r.leader(id)
		if err := leader.put(id, "b", "1"); storage.KindOf(err) != storage.Full {
			t.Errorf("a put: %v", err)
		}
		if err := leader.remove(id, "a"); err != nil {
			t.Errorf("a deletion: %v", err)
		}
		if space, spaceState := leader.host.Space(); spaceState != engine.Full || space.Free != full {
			t.Errorf("the disk is %v, with %d MiB", spaceState, space.Free/mib)
		}
	})
}

// One full disk of three never causes the non-retryable error, even while another peer is
// too slow to answer status requests, or down.
func TestUnresponsivePeerIsNotFull(t *testing.T) {
	for _, c := range []struct {
		name             string
		leaderFull, down bool
	}{
		{"full follower, slow peer", false, false},
		{"full follower, peer down", false, true},
		{"full leader, slow peer", true, false},
		{"full leader, peer down", true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				var slow atomic.Pointer[node]
				r, id := newDiskRegionWithTap(t, func(m transport.Message) (v transport.Verdict) {
					if n := slow.Load(); n != nil && m.From == n.id && m.Reply && m.Method == transport.GroupStatus {
						v.Delay = time.Second
					}
					return v
				})
				leader := r.leader(id)
				filled, unresponsive := r.others(leader)[0], r.others(leader)[1]
				if c.leaderFull {
					filled = leader
				}
				if c.down {
					unresponsive.stop()
				} else {
					slow.Store(unresponsive)
				}
				filled.free.Store(full)
				awaitDiskCheck()
				if err := leader.put(id, "a", "1"); storage.KindOf(err) != storage.Unavailable {
					t.Errorf("put: %v, want a retryable error", err)
				}
				if err := leader.remove(id, "a"); err != nil {
					t.Errorf("delete: %v", err)
				}
				slow.Store(nil)
				if c.down {
					unresponsive.start()
				}
				awaitDiskCheck()
				r.leader(id).mustPut(id, "a", "1")
			})
		})
	}
}

// A node that lacks its peer of one group still counts for its other groups.
func TestMissingPeerAffectsOnlyItsGroup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, id := newDiskRegion(t)
		other := id + 1
		r.create(r.birth(other, 3))
		leader := r.leader(other)
		if err := r.others(leader)[0].host.Destroy(id); err != nil {
			t.Fatal(err)
		}
		r.others(leader)[1].free.Store(full)
		awaitDiskCheck()
		leader.mustPut(other, "a", "1")
	})
}
