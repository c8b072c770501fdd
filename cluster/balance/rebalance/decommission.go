package rebalance

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/storage"
)

// Decommission marks a node as catalog.Drained or catalog.Removed; Rebalance then moves its peers.
// fewer allows dropping peers that no other node can take.
func (rb *Rebalancer) Decommission(ctx context.Context, id cluster.NodeID, why catalog.Leaving, fewer bool) error {
	return rb.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		s := t.State()
		node, err := rb.nodeOf(s, id)
		if err != nil {
			return err
		}
		others := slices.DeleteFunc(placement.ActiveNodes(s), func(other placement.Node) bool { return other.ID == id })
		switch {
		case len(others) == 0:
			return storage.Validationf("node %s is the only one of region %s that can hold data: add another node first", id, rb.opts.Region)
		case len(others) < placement.Replication && !fewer && placement.AssignedPeers(s, id) > 0:
			return storage.Validationf("without node %s, region %s has %d nodes for %d peers of each partition: start another node first, or pass --fewer-peers to accept fewer copies",
				id, rb.opts.Region, len(others), placement.Replication)
		}
		t.PutDeparture(&catalog.Departure{Store: node.Store, Node: id, Why: why, Fewer: fewer})
		return nil
	})
}

// Recommission cancels a drain or removal.
func (rb *Rebalancer) Recommission(ctx context.Context, id cluster.NodeID) error {
	return rb.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		node, err := rb.nodeOf(t.State(), id)
		if err != nil {
			return err
		}
		d := t.State().Leaving(id)
		if d == nil || d.Why == catalog.Replaced {
			return storage.Validationf("node %s is not about to leave region %s", id, rb.opts.Region)
		}
		t.DeleteDeparture(node.Store)
		return nil
	})
}

func (rb *Rebalancer) nodeOf(s *catalog.State, id cluster.NodeID) (*catalog.Node, error) {
	node, ok := s.Nodes[id]
	if !ok {
		return nil, storage.Validationf("region %s has no node %q: its nodes are %v", rb.opts.Region, id, s.NodeIDs())
	}
	return node, nil
}

// DelayRemoval keeps a node that is being removed in the region while needed reports true for it.
func (rb *Rebalancer) DelayRemoval(needed func(cluster.NodeID) bool) { rb.needed.Store(&needed) }

// removable is a node that is to be removed and holds no peers, if there is one.
func (rb *Rebalancer) removable(s *catalog.State) *catalog.Departure {
	needed := rb.needed.Load()
	for _, id := range s.NodeIDs() {
		if d := s.Leaving(id); d != nil && d.Why == catalog.Removed && placement.AssignedPeers(s, id) == 0 && (needed == nil || !(*needed)(id)) {
			return d
		}
	}
	return nil
}

// hasLeftGroups reports whether no group counts on a node any more.
func (rb *Rebalancer) hasLeftGroups(s *catalog.State, snapshot status.GroupSnapshot, id cluster.NodeID) bool {
	for group, p := range s.Groups {
		// A group without a leader may still count the node as a voter. In a multi-region cluster
		// that is an ordinary state, caused by another region's outage.
		if snapshot.MayInclude(p, id) || rb.opts.MultiRegion && !snapshot.HasLeader(group) {
			return false
		}
	}
	return len(snapshot.Settled) > 0
}

// removeNode completes a removal, and reports whether it was still valid.
func removeNode(t *catalog.Txn, d *catalog.Departure) bool {
	if now := t.State().Leaving(d.Node); now == nil || *now != *d || placement.AssignedPeers(t.State(), d.Node) > 0 {
		return false
	}
	t.DeleteNode(d.Node)
	gone := *d
	gone.Done = true
	t.PutDeparture(&gone)
	return true
}
