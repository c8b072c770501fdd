package node

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/trace"
)

// Tracer returns the node's tracer, which is nil if tracing is off.
func (n *Node) Tracer() *trace.Tracer { return n.config.Tracer }

// tableName returns the name of the table that a group belongs to, or "". The partitions of an index belong to its table.
func (n *Node) tableName(id cluster.GroupID) string {
	state := n.catalog.State()
	p := state.Groups[id]
	if p == nil {
		return ""
	}
	t, ok := state.Stored(p.TableID)
	if ok && t.IndexOf != nil {
		t, ok = state.Stored(t.IndexOf.TableID)
	}
	if !ok {
		return ""
	}
	return t.Name
}
