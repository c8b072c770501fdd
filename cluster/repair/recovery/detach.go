package recovery

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
)

// detach is the last part of rewrite for a copy. Unlike a recovery, it keeps no record of the old
// region ID or of other disks: the original's nodes would exit if this one refused them as former members.
func (rb *Rebuilder) detach(t *catalog.Txn) (done bool) {
	s := t.State()
	for store := range s.Departures {
		t.DeleteDeparture(store)
		return false
	}
	for id := range s.Nodes {
		if id != rb.opts.ID {
			t.DeleteNode(id)
			return false
		}
	}
	if known := s.Nodes[rb.opts.ID]; known != nil {
		self := *known
		self.Address = "" // it is the original's
		t.PutNode(&self)
	}
	region := s.Region
	region.ID, region.FoundedMillis = rb.opts.Identity.Read().Recovering, rb.begun
	region.Former, region.LeftStores = nil, nil
	t.PutRegion(&region)
	return true
}

// FinishDetach lets the node start again. The checkpoint comes first, because a node acts on the
// catalog of its last checkpoint until it has applied the rest of its log.
func (rb *Rebuilder) FinishDetach(ctx context.Context) error {
	if err := rb.opts.Host.Checkpoint(ctx); err != nil {
		return err
	}
	return rb.opts.Identity.Update(func(f *datadir.Record) {
		f.Recovering, f.Detaching, f.DetachedBoot, f.Damaged = "", false, f.Boot, nil
		f.Left, f.InitialMembers, f.Proposed, f.Incarnations = nil, nil, "", nil
		f.Catalog = []cluster.PeerID{rb.survivors[cluster.CatalogGroup].Peer}
	})
}
