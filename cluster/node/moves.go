package node

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/status"
)

// LeadsCatalog reports whether the node leads its cluster's catalog.
func (n *Node) LeadsCatalog() bool {
	g, ok := n.host.Group(cluster.CatalogGroup)
	return ok && g.IsLeader()
}

// moveWaits is empty unless this node leads the catalog.
func (n *Node) moveWaits() []status.MoveWait {
	if !n.LeadsCatalog() {
		return nil
	}
	return n.Rebalancer.Waits()
}
