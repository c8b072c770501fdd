package hosted

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// The region's catalog alone records which nodes are drained or removed. The other clusters follow
// it, so a decommission is one atomic decision that survives any crash.

// Decommission starts to move a node's peers in all clusters to other nodes. See rebalance.Rebalancer.Decommission. Groups
// that span regions keep their peer in this region even if fewer is set.
func (l List) Decommission(ctx context.Context, id cluster.NodeID, why catalog.Leaving, fewer bool) error {
	return l.regionalNode().Rebalancer.Decommission(ctx, id, why, fewer)
}

// Recommission cancels Decommission.
func (l List) Recommission(ctx context.Context, id cluster.NodeID) error {
	return l.regionalNode().Rebalancer.Recommission(ctx, id)
}

// Needs reports whether a node may still be a member of another cluster, and so must not leave the
// region yet.
func (l List) Needs(host cluster.NodeID) bool {
	return slices.ContainsFunc(l[1:], func(c Cluster) bool {
		if c.Node() == nil {
			return true
		}
		s := c.Node().Catalog().State()
		return s.Revision == 0 || s.Nodes[c.MemberID(host)] != nil
	})
}

// syncTimeout keeps a cluster without a quorum from delaying the others.
const syncTimeout = 5 * time.Second

// SyncDecommissions makes the other clusters follow the region's catalog. One node of the region
// should call it periodically.
func (l List) SyncDecommissions(ctx context.Context) error {
	var errs []error
	for _, c := range l[1:] {
		if c.Node() == nil || len(l.departures(c, c.Node().Catalog().State())) == 0 {
			continue
		}
		if err := l.sync(ctx, c); err != nil {
			errs = append(errs, fmt.Errorf("cluster %s: %w", c.Name(), err))
		}
	}
	return errors.Join(errs...)
}

func (l List) sync(ctx context.Context, c Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	return c.Node().Catalog().Update(ctx, func(t *catalog.Txn) error {
		// A stale catalog would mistake a new node for one that has left.
		if err := l.regionalNode().Catalog().Refresh(ctx); err != nil {
			return err
		}
		for _, d := range l.departures(c, t.State()) {
			if d.Why == "" {
				t.DeleteDeparture(d.Store)
			} else {
				t.PutDeparture(&d)
			}
		}
		return nil
	})
}

// departures lists the records to change in state s of a cluster. An empty Why cancels one.
func (l List) departures(c Cluster, s *catalog.State) (changes []catalog.Departure) {
	region := l.regionalNode().Catalog().State()
	wanted := map[cluster.NodeID]catalog.Leaving{}
	for host := range region.Nodes {
		wanted[c.MemberID(host)] = leaving(region, host)
	}
	for id, member := range s.Nodes {
		want, ok := wanted[id]
		if !ok {
			want = catalog.Removed
		}
		// Each cluster detects a replaced disk by itself.
		have := leaving(s, id)
		if member.Zone == l.regionalNode().Region() && want != have && want != catalog.Replaced && have != catalog.Replaced {
			changes = append(changes, catalog.Departure{Store: member.Store, Node: id, Why: want})
		}
	}
	return changes
}

func leaving(s *catalog.State, id cluster.NodeID) catalog.Leaving {
	if d := s.Leaving(id); d != nil {
		return d.Why
	}
	return ""
}
