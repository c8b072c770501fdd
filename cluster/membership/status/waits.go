package status

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// MoveWait is a set of groups whose peers must move and cannot, for one reason.
type MoveWait struct {
	// Node is the node that the peers should leave. It is empty for groups that lack a peer or a zone.
	Node cluster.NodeID `json:"node,omitempty"`
	// Groups counts the groups, and Group is the smallest of them.
	Groups int             `json:"groups"`
	Group  cluster.GroupID `json:"group"`
	Reason string          `json:"reason"`
}

// remainingPeers counts the groups that a node is assigned to or may still be a member of. The
// catalog reassigns a peer when its move begins, so the assignments alone would end a drain early.
func remainingPeers(s *catalog.State, snapshot GroupSnapshot, id cluster.NodeID) (count int) {
	silent := slices.Contains(snapshot.Unreachable, id)
	for group, p := range s.Groups {
		// A node that answers lists its peers itself, which is exact even if the members are unknown.
		if _, assigned := p.PeerOn(id); assigned || snapshot.MayInclude(p, id) && (silent || slices.Contains(snapshot.Holders[group], id)) {
			count++
		}
	}
	return count
}
