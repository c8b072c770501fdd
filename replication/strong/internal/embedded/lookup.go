package embedded

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/strong/internal/tunnel"
	"github.com/roundtabledb/roundtable/storage"
)

// Running returns the embedded node of a cluster, or nil.
func (sv *Supervisor) Running(name string) *Node {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	return sv.mu.embedded[name]
}

// All returns the nodes that are open.
func (sv *Supervisor) All() []*Node {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	return slices.AppendSeq(make([]*Node, 0, len(sv.mu.embedded)), maps.Values(sv.mu.embedded))
}

// Endpoint returns where a cluster's tunnels end in this process, or nil, and whether that node has joined.
func (sv *Supervisor) Endpoint(name string) (e *tunnel.Endpoint, joined bool) {
	if l := sv.Running(name); l != nil {
		return l.endpoint, l.Joined()
	}
	return nil, false
}

// Find returns the embedded node that serves a strong table, and its cluster's record of
// the table.
func (sv *Supervisor) Find(t *catalog.Table) (*Node, *catalog.Table, error) {
	if !t.Strong.Serves(sv.options.Region) {
		return nil, nil, storage.Errorf(storage.Unavailable, "table %s is being made strongly consistent in %v", t.Name, t.Strong.Regions)
	}
	l := sv.Running(t.Strong.Cluster)
	if l == nil {
		return nil, nil, storage.Errorf(storage.Unavailable, "this node has not yet joined multi-region cluster %s, which stores table %s", t.Strong.Cluster, t.Name)
	}
	shared, ok := l.Catalog().State().TableByID(t.Strong.ID)
	if !ok {
		return nil, nil, storage.Errorf(storage.Unavailable, "this node's catalog of multi-region cluster %s does not list table %s yet", t.Strong.Cluster, t.Name)
	}
	return l, shared, nil
}

// Stored is the cluster's record of a strong table, deleted or not, if this node has it.
func (sv *Supervisor) Stored(t *catalog.Table) *catalog.Table {
	if l := sv.Running(t.Strong.Cluster); l != nil {
		return TableOrPast(l.Catalog().State(), t.Strong.ID)
	}
	return nil
}

// TableOrPast returns a table by ID, even if it is deleted, or nil.
func TableOrPast(s *catalog.State, id string) *catalog.Table {
	if t, ok := s.TableByID(id); ok {
		return t
	}
	return s.Past[id]
}
