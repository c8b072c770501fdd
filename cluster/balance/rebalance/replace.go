package rebalance

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/storage"
)

// electionGrace is how long a disk replacement may be blocked before that is an error. The groups
// that the old disk led need an election, and the other nodes need the latest catalog.
const electionGrace = 15 * time.Second

// blockedReplacement records since when the replacement of a disk has made no progress.
type blockedReplacement struct {
	store string
	since time.Time
}

// lasting reports whether a replacement has been blocked for longer than an election takes.
func (b blockedReplacement) lasting() bool {
	return b.store != "" && time.Since(b.since) >= electionGrace
}

// pendingReplacement returns a lost disk whose node is waiting to join with a new one, or nil.
func pendingReplacement(s *catalog.State) *catalog.Departure {
	for _, id := range s.NodeIDs() {
		if d := s.Leaving(id); d != nil && d.Why == catalog.Replaced {
			return d
		}
	}
	return nil
}

// renewPeers replaces each peer of a lost disk with a new one on the same node, and reports whether
// a replacement is pending. It waits while one of the groups has no leader, because the old disk
// may have the only copy of some writes.
func (rb *Rebalancer) renewPeers(ctx context.Context, s *catalog.State) (bool, error) {
	d := pendingReplacement(s)
	if d == nil {
		return false, nil
	}
	groups := rb.opts.Status.CollectGroups(ctx, s)
	if d.Upto == 0 && !groups.Stale && holdsPeers(groups, d.Node) {
		return true, rb.cancelReplacement(ctx, d)
	}
	for _, id := range slices.Sorted(maps.Keys(s.Groups)) {
		if _, ok := s.Groups[id].PeerOn(d.Node); ok && id > d.Upto && (groups.Stale || !groups.HasLeader(id)) {
			return true, rb.reportBlocked(d, id, groups)
		}
	}
	rb.blocked = blockedReplacement{}
	return true, rb.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		if d := pendingReplacement(t.State()); d != nil {
			replacePeers(t, *d)
		}
		return nil
	})
}

// holdsPeers reports whether a node reported peers, which only its registered disk can.
func holdsPeers(groups status.GroupSnapshot, id cluster.NodeID) bool {
	for _, holders := range groups.Holders {
		if slices.Contains(holders, id) {
			return true
		}
	}
	return false
}

// cancelReplacement keeps an old disk that has returned. Its groups may have leaders only because of it.
func (rb *Rebalancer) cancelReplacement(ctx context.Context, d *catalog.Departure) error {
	rb.blocked = blockedReplacement{}
	rb.opts.Logger.Info("node returned with its old disk; canceling the replacement", "peer_node", d.Node)
	return rb.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		if now := t.State().Departures[d.Store]; now != nil && *now == *d {
			t.DeleteDeparture(d.Store)
		}
		return nil
	})
}

// reportBlocked returns why a replacement is waiting for a group, or nil during electionGrace.
func (rb *Rebalancer) reportBlocked(d *catalog.Departure, id cluster.GroupID, groups status.GroupSnapshot) error {
	if rb.blocked.store != d.Store {
		rb.blocked = blockedReplacement{d.Store, time.Now()}
	}
	switch {
	case !rb.blocked.lasting():
		return nil
	case groups.Stale:
		return storage.Errorf(storage.Unavailable, "node %s has a new disk, and cannot join while another node has an outdated catalog: check roundtable status", d.Node)
	}
	return storage.Errorf(storage.Unavailable, "node %s has a new disk, and group %s has no majority without the old one: start the other nodes, or this one with its old disk", d.Node, id)
}

// replacePeers replaces as many of a disk's peers as fit in one transaction. After the last it
// registers the new disk.
func replacePeers(t *catalog.Txn, d catalog.Departure) {
	given := 0
	for _, id := range slices.Sorted(maps.Keys(t.State().Groups)) {
		if _, ok := t.State().Groups[id].PeerOn(d.Node); !ok || id <= d.Upto {
			continue
		}
		// Upto must not pass a split in progress, whose children inherit the lost peer.
		if given++; given > placement.MaxPartitionsPerTxn || t.State().Groups[id].Splitting() {
			if given > 1 {
				t.PutDeparture(&d)
			}
			return
		}
		movePeer(t, placement.Move{Group: id, From: d.Node, To: d.Node})
		d.Upto = id
	}
	node := *t.State().Nodes[d.Node]
	node.Store, node.Boot, node.Process = d.By, 0, 0
	d.Done = true
	t.PutDeparture(&d)
	t.PutNode(&node)
}
