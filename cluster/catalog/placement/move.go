package placement

import "github.com/roundtabledb/roundtable/cluster"

// Group is a group whose peers may move.
type Group struct {
	ID    cluster.GroupID
	Peers []cluster.NodeID
	// Changing is set while an earlier move is in progress. Then only a peer on a lost node moves,
	// and not to one of Holders, which have a copy of the group on disk.
	Changing bool
	Holders  []cluster.NodeID
	// Leader is the node that leads the group and sends its snapshots, if that is known.
	Leader cluster.NodeID
	// Incoming lists the nodes of Peers that are still receiving their copy.
	Incoming []cluster.NodeID
	// Outgoing is the node that the move in progress leaves, while its peer is a member and has its
	// copy. A move to that node undoes the one in progress.
	Outgoing cluster.NodeID
	// Frozen is set for a group that counts towards its nodes' loads, but must not move.
	Frozen bool
	// Retired is set for the parent of a split.
	Retired bool
	// Exempt is set if a repair may exceed Node.MaxPeers.
	Exempt bool
	Usage
	// Avoid lists nodes that the group has just left, so that a change of load does not send it back.
	Avoid []cluster.NodeID
	// RefusedBy lists nodes that have recently refused the group's snapshot for lack of space.
	RefusedBy []cluster.NodeID
	// Compression is the compression ratio of the leader's store, or 0 if that is unknown.
	Compression float64
}

// DiskBytes estimates the disk space of one peer.
func (g *Group) DiskBytes() int64 { return int64(float64(g.Bytes) / max(g.Compression, 1)) }

// Region is the input for planning moves: a region's nodes and groups.
type Region struct {
	// Eligible lists the nodes on which peers may be placed. Their loads must match Groups.
	Eligible []Node
	// Up holds the nodes that respond, including those that are not open.
	Up map[cluster.NodeID]bool
	// Excluded holds the nodes that should have no peers. MayUnderReplicate is the subset whose peers may be removed
	// even if no other node can take them.
	Excluded, MayUnderReplicate map[cluster.NodeID]bool
	Groups                      []Group
	// Zones, if set, makes one peer per zone a requirement instead of a preference.
	Zones Zones
	// NodeZones has the zone of every node, open or not. Without it or Zones, no peer moves only to
	// reach another zone.
	NodeZones map[cluster.NodeID]string
	// Stalled is the nodes that can take no peer and cannot complete the moves to them. An open one lacks space.
	Stalled map[cluster.NodeID]bool
	// Busy is the open nodes that can take no peer now, but are worth waiting for.
	Busy map[cluster.NodeID]bool
	// Copies is the minimum number of peers that a group should have.
	Copies int
	// RepairOnly suspends the moves that only balance load.
	RepairOnly bool
}

// Move moves a group's peer to another node. Without To it only removes a peer, and without From it only adds one.
type Move struct {
	Group    cluster.GroupID
	From, To cluster.NodeID
}

// quorate reports whether a majority of peers respond, not counting the peer on the node without.
func (r *Region) quorate(peers []cluster.NodeID, without cluster.NodeID) bool {
	lead := 0
	for _, id := range peers {
		switch {
		case id == without:
		case r.Up[id]:
			lead++
		default:
			lead--
		}
	}
	return lead > 0
}
