package bootstrap

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/rollback"
)

const (
	// recordInterval is how often node records are checked if the catalog does not change.
	recordInterval = 10 * time.Second
	catalogTimeout = 5 * time.Second
	// otherPeersSteps rounds Node.OtherPeers down to a fraction of the limit. Otherwise each new table
	// would make every node write to the catalogs of its other clusters.
	otherPeersSteps = 64
)

// NodeRecord is what the catalog should say about this node.
func (j *Joiner) NodeRecord() *catalog.Node { return j.recordIn(j.opts.Catalog.State()) }

func (j *Joiner) recordIn(s *catalog.State) *catalog.Node {
	f := j.opts.Identity.Read()
	self := &catalog.Node{
		ID: j.opts.ID, Region: j.opts.Region, Zone: j.opts.Zone,
		Store: f.Store, Boot: f.Boot, Process: j.opts.Process, Address: j.opts.Address, Level: j.opts.MaxVersion,
	}
	if self.MaxPeers = j.opts.MaxPeers; self.MaxPeers > 0 {
		step := max(1, self.MaxPeers/otherPeersSteps)
		self.OtherPeers = j.opts.OtherPeers() / step * step
	}
	switch {
	case s.VersionHeld:
		return self.LimitedTo(s.Region.Level)
	case j.opts.RegionCatalog != nil:
		// A multi-region cluster that got ahead of a region would keep that from rolling back. The
		// region's version is a safer limit than its hold, which an outdated catalog may not show.
		return self.LimitedTo(max(s.Region.Level, j.opts.RegionCatalog.State().Region.Level))
	}
	return self
}

// recordFor is the record to write in t. If the node is configured to hold the cluster version, it
// does so in the same transaction, because the record alone could let the version rise.
func (j *Joiner) recordFor(t *catalog.Txn) *catalog.Node {
	s := t.State()
	self := j.recordIn(s)
	if !j.opts.HoldVersion || self.Level <= s.Region.Level || s.Region.ID == "" {
		return self
	}
	t.HoldVersion()
	return self.LimitedTo(s.Region.Level)
}

// MaintainRecords keeps this node's record current until ctx ends.
func (j *Joiner) MaintainRecords(ctx context.Context) {
	for ctx.Err() == nil {
		changed := j.opts.Catalog.Changed()
		var regionChanged <-chan struct{}
		if j.opts.RegionCatalog != nil {
			regionChanged = j.opts.RegionCatalog.Changed()
		}
		s := j.opts.Catalog.State()
		if known, ok := s.Nodes[j.opts.ID]; ok {
			j.opts.Detector.Observe(j.opts.ID, rollback.IncarnationOf(known))
		}
		if err := j.updateRecord(ctx, s); err != nil && ctx.Err() == nil {
			j.opts.Logger.Warn("failed to update the node's record; will retry", "error", err)
		}
		select {
		case <-changed:
		case <-regionChanged:
		case <-time.After(recordInterval):
		case <-ctx.Done():
		}
	}
}

// updateRecord corrects this node's record.
func (j *Joiner) updateRecord(ctx context.Context, s *catalog.State) error {
	self := j.recordIn(s)
	if known, ok := s.Nodes[self.ID]; !ok || *known == *self || known.WentBack(self) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	return j.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		self := j.recordFor(t)
		if known, ok := t.State().Nodes[self.ID]; ok && *known != *self && !known.WentBack(self) {
			t.PutNode(self)
		}
		return nil
	})
}
