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

// AlterItem changes an item's version at this node's peer alone, which its counts do not show.
func (n *Node) AlterItem(id cluster.GroupID, key []byte) error {
	g, _ := n.host.Group(id)
	stored, err := g.Machine().Get(key)
	if err != nil {
		return err
	}
	stored.Version.Time--
	var b engine.Batch
	b.Put(layout.ItemKey(g.Machine().Keyspace(), key), layout.AppendRecord(nil, &stored), stored.Item)
	return n.engine.Commit(&b)
}
