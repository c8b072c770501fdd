package catalog

import (
	"fmt"

	"github.com/roundtabledb/roundtable/cluster"
)

// PeersPerSplit is how many peers a split adds to each of its nodes. The retired parent stays for a while.
const PeersPerSplit = 2

// PeerCounts returns how many peers count towards each node's MaxPeers: those assigned to it, the
// children of splits in progress, and its OtherPeers.
func (s *State) PeerCounts() map[cluster.NodeID]int {
	counts := make(map[cluster.NodeID]int, len(s.Nodes))
	for id, n := range s.Nodes {
		counts[id] = n.OtherPeers
	}
	for _, groups := range [...]map[cluster.GroupID]*Partition{s.Groups, s.Pending} {
		for _, p := range groups {
			for _, peer := range p.Peers {
				counts[peer.Node]++
			}
		}
	}
	return counts
}

// CheckPeers returns an error with the remedy if a node may not have that many peers. n may be nil.
func (n *Node) CheckPeers(count int) error {
	if n == nil || n.MaxPeers == 0 || count <= n.MaxPeers {
		return nil
	}
	return fmt.Errorf("node %s would hold %d partitions, and its memory allows %d; raise its --memory-mb, add nodes or delete tables", n.ID, count, n.MaxPeers)
}

// AtPeerLimit reports whether a node with that many peers has no capacity for a split. n may be nil.
func (n *Node) AtPeerLimit(count int) bool { return n.CheckPeers(count+PeersPerSplit) != nil }

// ExemptFromPeerLimit reports whether a group is the catalog or stores the system table.
func (s *State) ExemptFromPeerLimit(id cluster.GroupID) bool {
	return id == cluster.CatalogGroup || s.IsSystemGroup(id)
}
