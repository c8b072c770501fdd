package node

import (
	"bytes"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// SetStrayTTLEntry adds or removes an entry that belongs to no item, outside the log.
func (n *Node) SetStrayTTLEntry(p *machine.Partition, present bool) error {
	var b engine.Batch
	if key := layout.TTLKey(p.Keyspace(), 1<<39, p.Meta().Lo); present {
		b.Put(key)
	} else {
		b.Delete(key)
	}
	return n.engine.Commit(&b)
}

// RewriteIntegrityRequests passes each request through rewrite.
func (n *Node) RewriteIntegrityRequests(rewrite func(id cluster.GroupID, body []byte) []byte) {
	n.transport.Handle(transport.Integrity, func(from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
		integrity.Method.Bind(n.Checker.Serve)(from, id, rewrite(id, bytes.Clone(body)), reply)
	})
}
