package rollback

import (
	"bytes"
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// If the lost history contained a split, this node holds children that the region does not know.
// No leader contradicts such an orphan, so the catalog identifies it. Its items are merged into the
// partitions that own their keys, and then it is destroyed.

// Orphaned reports whether a local peer comes from a split that the catalog does not know. With a stale
// catalog that is also true of a new child.
func (rep *Repairer) Orphaned(g *group.Group) bool {
	m := g.Machine().Meta()
	return orphaned(rep.opts.Catalog.State(), &m)
}

// LostChild reports whether a peer is an orphan, or a child whose id the catalog has given to another
// table. The second holds even if the child's own table is gone.
func LostChild(s *catalog.State, g *group.Group) bool {
	m := g.Machine().Meta()
	if m.Parent == 0 || m.ConfigIndex == 0 {
		return false
	}
	p := s.GroupOrPending(g.ID())
	return p != nil && p.TableID != m.Table || orphaned(s, &m)
}

func orphaned(s *catalog.State, m *layout.Meta) bool {
	if m.Parent == 0 || m.ConfigIndex == 0 {
		return false
	}
	id := cluster.GroupID(m.Group)
	if p := s.GroupOrPending(id); p != nil && p.TableID == m.Table && bytes.Equal(p.Lo, m.Lo) && bytes.Equal(p.Hi, m.Hi) {
		return false
	}
	table := s.TableOf(m.Table)
	if table == nil || len(table.Partitions) == 0 {
		return false
	}
	// A peer that merely lags has been replaced by descendants, which have higher ids, and its record
	// is deleted after its parent's. Its items must not be restored: some have been deleted since.
	parent := s.Groups[cluster.GroupID(m.Parent)]
	if parent != nil && parent.TableID == m.Table {
		return true
	}
	// The owner's own id says nothing: the region may have split the range again since the rollback.
	oldest := table.Find(m.Lo)
	for p := oldest; p != nil && p.TableID == m.Table && p.Parent < p.Group; p = s.Groups[p.Parent] {
		oldest = p
	}
	return oldest.Group <= id || oldest.Parent != 0 && oldest.Parent < id
}

// restoreOrphan hands an orphan's items to the region and destroys it.
func (rep *Repairer) restoreOrphan(ctx context.Context, g *group.Group) error {
	// The local catalog may turn out to have diverged. It then stands still until it is restored
	// itself, which this attempt must not block.
	refreshing, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	if err := rep.opts.Catalog.Refresh(refreshing); err != nil {
		return err
	}
	s, m := rep.opts.Catalog.State(), g.Machine().Meta()
	if !orphaned(s, &m) {
		return nil
	}
	// If only the catalog has lost the split, the owner has retired, and its leader restores the intent.
	table, key := s.TableOf(m.Table), m.Lo
	if len(key) == 0 {
		key = []byte{0}
	}
	if _, err := rep.opts.Dispatcher.Get(ctx, ownerOf(table, key), key, true); err != nil {
		return err
	}
	if err := rep.restoreItems(ctx, g, table); err != nil {
		return err
	}
	// The peer can never be created again, so keep its id from being assigned.
	updating, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	err := rep.opts.Catalog.Update(updating, func(t *catalog.Txn) error {
		region := t.State().Region
		t.PutRegion(&region) // a transaction without a record is not written
		t.SkipGroups(g.ID() + 1)
		return nil
	})
	if err != nil {
		return err
	}
	return rep.opts.Host.Destroy(g.ID())
}

func ownerOf(table *catalog.Table, key []byte) dispatch.Target {
	p := table.Find(key)
	return dispatch.Target{Group: p.Group, Peers: p.Peers}
}

var errUnlisted = storage.Errorf(storage.Unavailable, "the region's catalog no longer lists this partition")
