package rebalance

import (
	"cmp"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

// refusalMemory is how long a group is not sent again to a node at which it has stalled because of a refusal. It lets
// a repair try several such nodes before it returns to the first.
const refusalMemory = 6 * stallTimeout

// targets records the nodes to which each group is being sent, or which have recently refused it.
type targets map[cluster.GroupID]map[cluster.NodeID]target

type target struct {
	// usable is the node's space when the transfer was first seen, and so without most of an incomplete snapshot.
	usable int64
	// starved is when the node first lacked space during the transfer, and refused when it last stalled with a refusal.
	starved, refused time.Time
}

func (t targets) set(group cluster.GroupID, node cluster.NodeID, record target) {
	if t[group] == nil {
		t[group] = map[cluster.NodeID]target{}
	}
	t[group][node] = record
}

// markStarved marks the nodes as stalled that lack space for an incoming peer, and first did so stallTimeout ago.
// Such a node refuses the snapshot, and so may never become nearly full. Its own report counts too, because a
// peer may compress less than DiskBytes assumes.
//
// A node forgets its refusal soon after the move is abandoned. So the group is kept away from it for refusalMemory,
// unless it gains space for the peer.
func (rb *Rebalancer) markStarved(r *placement.Region, snapshot status.GroupSnapshot) {
	before := rb.targets
	rb.targets = targets{}
	for i := range r.Groups {
		g := &r.Groups[i]
		for id, t := range before[g.ID] {
			if time.Since(t.refused) < refusalMemory && usableBytes(snapshot.Disks[id]) <= t.usable+g.DiskBytes() {
				rb.targets.set(g.ID, id, t)
				g.RefusedBy = append(g.RefusedBy, id)
			}
		}
		for _, id := range g.Incoming {
			if snapshot.HasData(g.ID, id) {
				continue
			}
			disk := snapshot.Disks[id]
			t := before[g.ID][id]
			t.usable = cmp.Or(t.usable, usableBytes(disk))
			refusing := slices.Contains(disk.RefusedSnapshots, g.ID)
			if refusing || disk.TotalBytes > 0 && usableBytes(disk) < g.DiskBytes() {
				t.starved = cmp.Or(t.starved, time.Now())
				r.Stalled[id] = r.Stalled[id] || time.Since(t.starved) >= stallTimeout
			}
			if refusing && r.Stalled[id] {
				t.refused = time.Now()
			}
			rb.targets.set(g.ID, id, t)
		}
	}
}
