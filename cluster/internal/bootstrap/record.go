package bootstrap

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/internal/rollback"
)

const (
	// recordInterval is how often node records are checked if the catalog does not change.
	recordInterval = 10 * time.Second
	catalogTimeout = 5 * time.Second
)

// NodeRecord is what the catalog should say about this node.
func (j *Joiner) NodeRecord() *catalog.Node {
	f := j.opts.Identity.Read()
	return &catalog.Node{
		ID: j.opts.ID, Region: j.opts.Region, Zone: j.opts.Zone,
		Store: f.Store, Boot: f.Boot, Process: j.opts.Process, Address: j.opts.Address, Level: j.opts.MaxVersion,
	}
}

// MaintainRecords keeps node records current until ctx ends.
func (j *Joiner) MaintainRecords(ctx context.Context) {
	for ctx.Err() == nil {
		changed := j.opts.Catalog.Changed()
		s := j.opts.Catalog.State()
		if known, ok := s.Nodes[j.opts.ID]; ok {
			j.opts.Detector.Observe(j.opts.ID, rollback.IncarnationOf(known))
		}
		if err := j.updateRecords(ctx, s); err != nil && ctx.Err() == nil {
			j.opts.Logger.Warn("failed to update node records; will retry", "error", err)
		}
		duty.Wait(ctx, recordInterval, changed)
	}
}

// updateRecords corrects this node's record, and those of nodes that were downgraded to a binary
// that does not report its version.
func (j *Joiner) updateRecords(ctx context.Context, s *catalog.State) error {
	self := j.NodeRecord()
	known, ok := s.Nodes[self.ID]
	wrong := ok && *known != *self && !known.WentBack(self)
	for id, node := range s.Nodes {
		wrong = wrong || node.Level > 0 && j.opts.Transport.Silent(id)
	}
	if !wrong {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	return j.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		if known, ok := t.State().Nodes[self.ID]; ok && *known != *self && !known.WentBack(self) {
			t.PutNode(self)
		}
		for id, node := range t.State().Nodes {
			if node.Level > 0 && j.opts.Transport.Silent(id) {
				older := *node
				older.Level = 0
				t.PutNode(&older)
			}
		}
		return nil
	})
}
