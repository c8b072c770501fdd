package placement

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
)

// Zones is the hard constraint that a group has one peer per zone. It maps every node, available
// or not, to its zone. A nil Zones constrains nothing.
type Zones map[cluster.NodeID]string

// Count is the number of distinct zones.
func (z Zones) Count() int {
	seen := map[string]bool{}
	for _, zone := range z {
		seen[zone] = true
	}
	return len(seen)
}

// shared counts the peers in the zone of a node.
func (z Zones) shared(id cluster.NodeID, peers []cluster.NodeID) (count int) {
	for _, peer := range peers {
		if zone, ok := z[peer]; ok && zone == z[id] {
			count++
		}
	}
	return count
}

// Vacant returns the nodes whose zone has none of the peers.
func (z Zones) Vacant(nodes []Node, peers []cluster.NodeID) []Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return z.shared(n.ID, peers) > 0 })
}

// Concentrated reports whether one zone has a quorum of the voters.
func (z Zones) Concentrated(voters []cluster.NodeID) bool {
	return slices.ContainsFunc(voters, func(id cluster.NodeID) bool { return 2*z.shared(id, voters) > len(voters) })
}

// allows reports whether a peer may move: within its zone, or to a zone without a peer.
func (z Zones) allows(peers []cluster.NodeID, from, to cluster.NodeID) bool {
	return z[from] == z[to] || z.shared(to, peers) == 0
}
