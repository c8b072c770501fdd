package rebalance

import (
	"cmp"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

// refusalMemory is how long other nodes are preferred to one at which a group has stalled for lack of space. It lets
// a repair try several such nodes before it returns to the first.
const refusalMemory = 6 * stallTimeout

// targets records the nodes to which each group is being sent, or at which it has recently stalled.
type targets map[cluster.GroupID]map[cluster.NodeID]target

type target struct {
	// short is since when the node has had less space than the peer takes. refusing is when it first refused
	// the transfer, whatever it has accepted since.
	short, refusing time.Time
	// stalled is when either had last lasted too long.
	stalled time.Time
}

func (t targets) set(group cluster.GroupID, node cluster.NodeID, record target) {
	if t[group] == nil {
		t[group] = map[cluster.NodeID]target{}
	}
	t[group][node] = record
}

// markStarved marks the nodes as stalled that have had less space than an incoming peer takes for stallTimeout.
// Such a node refuses the snapshot, and so may never become nearly full. Its own report counts too, because a
// peer may compress less than DiskBytes assumes. It forgets that soon after the move is abandoned, so the
// group is kept away from it for refusalMemory.
func (rb *Rebalancer) markStarved(r *placement.Region, snapshot status.GroupSnapshot) {
	before := rb.targets
	rb.targets = targets{}
	for i := range r.Groups {
		g := &r.Groups[i]
		for id, t := range before[g.ID] {
			if time.Since(t.stalled) < refusalMemory {
				rb.targets.set(g.ID, id, target{stalled: t.stalled})
				g.RefusedBy = append(g.RefusedBy, id)
			}
		}
		for _, id := range g.Incoming {
			if snapshot.HasData(g.ID, id) {
				continue
			}
			disk, t := snapshot.Disks[id], before[g.ID][id]
			var lacking time.Duration
			if disk.TotalBytes > 0 && usableBytes(disk) < g.DiskBytes() {
				t.short = cmp.Or(t.short, time.Now())
				lacking = time.Since(t.short)
			} else {
				t.short = time.Time{}
			}
			refusing := slices.Contains(disk.RefusedSnapshots, g.ID)
			if refusing {
				t.refusing = cmp.Or(t.refusing, time.Now())
				lacking = max(lacking, time.Since(t.refusing))
			}
			if lacking >= stallTimeout || refusing && r.Stalled[id] {
				r.Stalled[id], t.stalled = true, time.Now()
			}
			rb.targets.set(g.ID, id, t)
		}
	}
}

// forgetStalls lets the groups that have nowhere else to go try the same nodes again, which may have gained space.
func (t targets) forgetStalls(waits []placement.Wait) {
	for _, w := range waits {
		if w.Blocker == placement.NoSpace {
			for id, record := range t[w.Group] {
				record.stalled = time.Time{}
				t[w.Group][id] = record
			}
		}
	}
}
