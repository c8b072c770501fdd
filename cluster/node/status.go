package node

import (
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// Ready returns why the node is not ready, or nil once all its groups have leaders and their peers
// have caught up.
func (n *Node) Ready() error {
	return n.readiness.Ready()
}

// TableSize is how many items a table has and how many bytes: as this node's
// own peers know it, and for the other partitions as their peers said within
// the last half minute.
func (n *Node) TableSize(t *catalog.Table) (items, bytes int64) { return n.IndexSize(t, 0) }

// IndexSize is TableSize of one of the table's indexes.
func (n *Node) IndexSize(t *catalog.Table, index uint16) (items, bytes int64) {
	return n.sizes.Of(n.ctx, t, index)
}
