package node

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/status"
)

func (n *Node) leadsCatalog() bool {
	g, ok := n.host.Group(cluster.CatalogGroup)
	return ok && g.IsLeader()
}

// moveWaits is empty unless this node leads the catalog.
func (n *Node) moveWaits() []status.MoveWait {
	if !n.leadsCatalog() {
		return nil
	}
	return n.rebalancer.Waits()
}
