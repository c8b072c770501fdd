package status

import (
	"cmp"
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// GroupSnapshot is what the nodes report about their groups. A group without a leader is neither
// settled nor changing.
type GroupSnapshot struct {
	// Settled groups have exactly the members that the catalog assigns. Changing groups do not, or
	// their leader has not seen the group's latest record.
	Settled, Changing map[cluster.GroupID]bool
	// Leaders is the node that leads each group.
	Leaders map[cluster.GroupID]cluster.NodeID
	// Members is the members of each changing group, if its leader reports them.
	Members map[cluster.GroupID][]cluster.PeerID
	// Unreachable is the nodes that did not answer. Holders omits their copies.
	Unreachable []cluster.NodeID
	// Holders is the nodes that have a peer of each group, and Empty those of them whose peer still
	// waits for its snapshot.
	Holders, Empty map[cluster.GroupID][]cluster.NodeID
	// Followed is the nodes that the followers of each group take for its leader.
	Followed map[cluster.GroupID][]cluster.NodeID
	// Bytes is the size of each group's largest peer.
	Bytes map[cluster.GroupID]int64
	// Disks has the disks of the nodes that answered.
	Disks map[cluster.NodeID]Disk
	// Stale means that a node has not seen a pending replacement of a disk.
	Stale bool
}

// HasLeader reports whether a node claims to lead a group.
func (s GroupSnapshot) HasLeader(id cluster.GroupID) bool { return s.Settled[id] || s.Changing[id] }

// HasData reports whether a node answered with a peer of a group that is not empty.
func (s GroupSnapshot) HasData(id cluster.GroupID, node cluster.NodeID) bool {
	return slices.Contains(s.Holders[id], node) && !slices.Contains(s.Empty[id], node)
}

// MayInclude reports whether a node without an assigned peer may still be a member of a group.
func (s GroupSnapshot) MayInclude(p *catalog.Partition, node cluster.NodeID) bool {
	id := p.Group
	if s.HasLeader(id) {
		members := s.Members[id]
		return s.Changing[id] && (members == nil || slices.ContainsFunc(members, func(m cluster.PeerID) bool { return m.Node == node }))
	}
	if !slices.Contains(s.Unreachable, node) {
		return slices.Contains(s.Holders[id], node)
	}
	// No report lists the members. The node may be the leader, or the source of an unfinished move.
	return slices.Contains(s.Followed[id], node) || slices.ContainsFunc(p.Peers, func(peer cluster.PeerID) bool {
		_, answered := s.Disks[peer.Node]
		return answered && !s.HasData(id, peer.Node)
	})
}

// CollectGroups asks all nodes. A report on a group depends only on that group's record, so changes
// of other records do not invalidate it.
func (col *Collector) CollectGroups(ctx context.Context, s *catalog.State) GroupSnapshot {
	return newGroupSnapshot(s, col.Region(ctx))
}

func newGroupSnapshot(s *catalog.State, nodes []Node) GroupSnapshot {
	out := GroupSnapshot{
		Settled: map[cluster.GroupID]bool{}, Changing: map[cluster.GroupID]bool{}, Leaders: map[cluster.GroupID]cluster.NodeID{},
		Members: map[cluster.GroupID][]cluster.PeerID{}, Bytes: map[cluster.GroupID]int64{}, Disks: map[cluster.NodeID]Disk{},
		Holders: map[cluster.GroupID][]cluster.NodeID{}, Empty: map[cluster.GroupID][]cluster.NodeID{},
		Followed: map[cluster.GroupID][]cluster.NodeID{},
	}
	var replacement uint64
	for store, d := range s.Departures {
		if d.Why == catalog.Replaced && !d.Done {
			replacement = max(replacement, s.DepartureRevision(store))
		}
	}
	terms := map[cluster.GroupID]uint64{}
	for _, node := range nodes {
		if !node.Reachable {
			out.Unreachable = append(out.Unreachable, node.ID)
			continue
		}
		out.Stale = out.Stale || node.Catalog < replacement
		out.Disks[node.ID] = node.Disk
		for _, peer := range node.Peers {
			id := peer.Group
			out.Holders[id] = append(out.Holders[id], node.ID)
			out.Bytes[id] = max(out.Bytes[id], storedBytes(s, &peer))
			if peer.Applied == 0 {
				out.Empty[id] = append(out.Empty[id], node.ID)
			}
			if !peer.Leads && peer.Leader != "" && !slices.Contains(out.Followed[id], peer.Leader) {
				out.Followed[id] = append(out.Followed[id], peer.Leader)
			}
			if !peer.Leads || peer.Term < terms[id] { // a deposed leader may still claim its group
				continue
			}
			terms[id], out.Leaders[id] = peer.Term, node.ID
			delete(out.Settled, id)
			delete(out.Changing, id)
			delete(out.Members, id)
			switch {
			case node.Catalog < s.Revision && node.Catalog < cmp.Or(s.GroupRevision(id), s.Revision):
				out.Changing[id] = true
			case peer.Changing:
				out.Changing[id], out.Members[id] = true, peer.Members
			default:
				out.Settled[id] = true
			}
		}
	}
	return out
}

// storedBytes counts a peer's items, stream records and co-located index entries.
func storedBytes(s *catalog.State, p *Peer) int64 {
	total := p.Bytes + p.Retained.StreamBytes
	if t, ok := s.TableByID(p.TableID); ok {
		for i := range t.Indexes {
			if d := t.IndexDefinition(&t.Indexes[i]); !d.Partitioned {
				total += p.Indexes[d.ID].Bytes
			}
		}
	}
	return total
}
