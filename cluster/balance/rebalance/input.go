package rebalance

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// stallTimeout is how long the target of a move may be down, or have less space than the peer
// takes, before the move is abandoned. A restart or the installation of a snapshot is shorter.
const stallTimeout = 5 * time.Minute

// silenceTimeout is how long moves wait for a node that is up but does not report its status, before they go to
// another zone instead.
const silenceTimeout = 15 * time.Second

// placementInput describes the region as far as that needs no status snapshot.
func (rb *Rebalancer) placementInput(s *catalog.State, recent recentMoves) *placement.Region {
	r := &placement.Region{
		Up: rb.opts.Discovery.Up(), Zones: rb.opts.Topology.Constraint(s), NodeZones: rb.opts.Topology.NodeZones(s),
		Excluded: map[cluster.NodeID]bool{}, MayUnderReplicate: map[cluster.NodeID]bool{}, Stalled: map[cluster.NodeID]bool{},
	}
	for id := range s.Nodes {
		d := s.Leaving(id)
		since, missing := rb.down[id]
		r.MayUnderReplicate[id] = d != nil && d.Fewer
		r.Excluded[id] = d != nil || missing && rb.opts.ReplaceAfter > 0 && time.Since(since) >= rb.opts.ReplaceAfter
		r.Stalled[id] = rb.opts.Host.TightNode(id) || missing && time.Since(since) >= stallTimeout
	}
	active := placement.ActiveNodes(s)
	if r.Copies = min(placement.Replication, len(active)); r.Zones != nil {
		r.Copies = min(r.Copies, r.Zones.Count())
	}
	r.Eligible = slices.DeleteFunc(active, func(n placement.Node) bool { return !r.Up[n.ID] || r.Excluded[n.ID] })
	r.Groups = make([]placement.Group, 0, len(s.Groups))
	for _, id := range slices.Sorted(maps.Keys(s.Groups)) {
		p := s.Groups[id]
		r.Groups = append(r.Groups, placement.Group{ID: id, Peers: p.Nodes(), Frozen: p.Splitting(), Retired: p.Retired(), Exempt: s.ExemptFromPeerLimit(id)})
	}
	rb.addUsage(r, s, recent)
	return r
}

// addSnapshot adds the moves in progress, and current sizes and free space. All of it comes from the
// nodes, so a new leader of the catalog knows as much as its predecessor.
func addSnapshot(r *placement.Region, s *catalog.State, snapshot status.GroupSnapshot) {
	// A node that did not answer may still have a peer of any group.
	silent := func(n placement.Node) bool { return slices.Contains(snapshot.Unreachable, n.ID) }
	if slices.ContainsFunc(r.Eligible, silent) {
		r.Eligible = slices.DeleteFunc(r.Eligible, func(n placement.Node) bool { return silent(n) && !r.Busy[n.ID] })
		r.MayUnderReplicate = nil // no peer is given up for lack of a target that may answer next time
	}
	for i := range r.Eligible {
		n := &r.Eligible[i]
		disk := snapshot.Disks[n.ID]
		if disk.TotalBytes == 0 {
			continue // it keeps its data in memory
		}
		n.FreeBytes, n.LowSpace = max(1, usableBytes(disk)), disk.SpaceState != engine.Ample.String()
		if disk.SpaceState == engine.Tight.String() || disk.SpaceState == engine.Full.String() {
			r.Stalled[n.ID] = true
		}
	}
	for i := range r.Groups {
		g := &r.Groups[i]
		g.Leader, g.Holders, g.Changing = snapshot.Leaders[g.ID], snapshot.Holders[g.ID], snapshot.Changing[g.ID]
		g.Frozen = g.Frozen || !snapshot.HasLeader(g.ID)
		g.Bytes, g.Compression = max(g.Bytes, snapshot.Bytes[g.ID]), snapshot.Disks[g.Leader].CompressionRatio
		g.Incoming = incoming(s.Groups[g.ID], snapshot)
		if old, ok := outgoing(s.Groups[g.ID], snapshot); ok && !r.Stalled[old.Node] {
			g.Outgoing = old.Node
		}
	}
}

// markBusy marks the nodes as busy that have not reported their status for less than silenceTimeout.
func (rb *Rebalancer) markBusy(r *placement.Region, snapshot status.GroupSnapshot) {
	before := rb.silent
	rb.silent, r.Busy = map[cluster.NodeID]time.Time{}, map[cluster.NodeID]bool{}
	for _, id := range snapshot.Unreachable {
		rb.silent[id] = cmp.Or(before[id], time.Now())
		r.Busy[id] = time.Since(rb.silent[id]) < silenceTimeout
	}
}

// usableBytes is the space that a node has for new peers. One that failed to measure it reports only what is free.
func usableBytes(disk status.Disk) int64 {
	return int64(min(*cmp.Or(disk.UsableBytes, &disk.FreeBytes), 1<<62))
}

// incoming lists the nodes that are assigned a peer of a group and may not have all of its data yet:
// those that say so, and that of the newest peer while the members change.
func incoming(p *catalog.Partition, snapshot status.GroupSnapshot) (nodes []cluster.NodeID) {
	for _, peer := range p.Peers {
		_, answered := snapshot.Disks[peer.Node]
		newest := peer.Replica+1 == p.NextReplica && snapshot.Members[p.Group] != nil
		if newest || answered && !snapshot.HasData(p.Group, peer.Node) {
			nodes = append(nodes, peer.Node)
		}
	}
	return nodes
}

// outgoing returns the member that a move in progress replaces, if its node has answered with its data.
func outgoing(p *catalog.Partition, snapshot status.GroupSnapshot) (cluster.PeerID, bool) {
	for _, member := range snapshot.Members[p.Group] {
		if _, assigned := p.PeerOn(member.Node); !assigned && snapshot.HasData(p.Group, member.Node) {
			return member, true
		}
	}
	return cluster.PeerID{}, false
}
