package processtest

import (
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/storage"
)

// splitAttempts allows for splits that are canceled because peers are moving.
const splitAttempts = 5

// Stored returns the newest record of a table that has its partitions. For a strong table, that is
// the record in its multi-region cluster.
func (n *Node) Stored(table string) *catalog.Table {
	n.d.t.Helper()
	return n.locate(table).Table
}

func (n *Node) locate(table string) hosted.Located {
	n.d.t.Helper()
	at, err := n.Clusters().LocateByName(n.d.t.Context(), table)
	n.d.must(err)
	return at
}

// Split splits every partition of a table once, and waits until all running nodes know the children.
func (n *Node) Split(table string) {
	n.d.t.Helper()
	at := n.locate(table)
	for _, p := range at.Table.Partitions {
		n.split(at, p, nil)
	}
}

// SplitAt is Split for the one partition that contains key, which becomes the first key of its right child.
func (n *Node) SplitAt(table string, key []byte) {
	n.d.t.Helper()
	at := n.locate(table)
	n.split(at, at.Table.Find(key), key)
}

func (n *Node) split(at hosted.Located, p *catalog.Partition, key []byte) {
	n.d.t.Helper()
	var err error
	for range splitAttempts {
		_, err = at.Node.Splitter.Split(n.d.t.Context(), p.Group, key, catalog.SplitManual)
		if storage.KindOf(err) != storage.Unavailable {
			break
		}
	}
	n.d.must(err)
	state := at.Node.Catalog().State()
	for name := range n.d.launcher.Processes() {
		for _, member := range n.d.At(name).Clusters().Nodes() {
			n.d.Await("the split to reach "+name, func() bool {
				s := member.Catalog().State()
				return s.Region.ID != state.Region.ID || s.Revision >= state.Revision
			})
		}
	}
}
