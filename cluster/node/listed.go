package node

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/rollback"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// Peer returns this node's peer of a partition in the catalog. Unlike Host().Group, it hides the child
// of a split that the catalog has lost, because its ID may now belong to another table.
func (n *Node) Peer(id cluster.GroupID) (*group.Group, bool) {
	g, ok := n.host.Group(id)
	if !ok || id != cluster.CatalogGroup && rollback.LostChild(n.catalog.State(), g) {
		return nil, false
	}
	return g, true
}
