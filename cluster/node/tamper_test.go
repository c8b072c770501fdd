package node

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// LoseItem removes an item from this node's peer alone, as if the peer had skipped its write.
func (n *Node) LoseItem(id cluster.GroupID, key []byte) error {
	g, _ := n.host.Group(id)
	var b engine.Batch
	b.Delete(layout.ItemKey(g.Machine().Keyspace(), key))
	return n.engine.Commit(&b)
}
