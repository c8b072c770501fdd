package globaltable

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// This file has the exported methods of Manager that forward to one of its parts.

// RequireVersion refuses a feature unless a linked region has the cluster version that it needs.
func (m *Manager) RequireVersion(ctx context.Context, region string, clusterVersion command.ClusterVersion, feature string) error {
	return m.peers.requireVersion(ctx, region, clusterVersion, feature)
}

// LinkProblem says why this node has no connection to a region, or "" if it has one.
func (m *Manager) LinkProblem(region string) string {
	return m.peers.linkProblem(region)
}

// ReadScaling returns the read targets of another region's replica.
func (m *Manager) ReadScaling(t *catalog.Table, region string) []catalog.ScalingTarget {
	return m.scaling.readScaling(t, region)
}

// SetReadScaling replaces the read targets of another region's replica. Call it within UpdateTable.
func (m *Manager) SetReadScaling(t *catalog.Table, region string, targets []catalog.ScalingTarget) {
	m.scaling.setReadScaling(t, region, targets)
}

// ForceDelete stops waiting for a replica that is being drained, backfilled or deleted. This region's
// own replica is deleted with its unsent writes. Another region's is removed from the global table. If
// that region returns, it keeps a replica that has served clients as a table of its own.
func (m *Manager) ForceDelete(ctx context.Context, table, region string) error {
	return m.drains.forceDelete(ctx, table, region)
}

// CancelDelete ends the drain of this region's replica, which accepts writes again.
func (m *Manager) CancelDelete(ctx context.Context, table, region string) error {
	return m.drains.cancelDelete(ctx, table, region)
}

// AcceptIncomplete activates this region's replica with the items that it has, if its sources are lost.
func (m *Manager) AcceptIncomplete(ctx context.Context, table, region string) error {
	return m.backfills.acceptIncomplete(ctx, table, region)
}

// Refill restarts the backfill of a replica that has lost data. The region becomes a new member of the global table,
// and is CREATING until all others have sent it everything. It serves no requests meanwhile, because an update of an
// item that it has lost would replace the item everywhere. A backfill in progress starts over, because the sources that
// have finished no longer count.
func (m *Manager) Refill(ctx context.Context, globalID, region string, joined hlc.Version) error {
	return m.backfills.refill(ctx, globalID, region, joined)
}

// Reinvite starts the backfill of all replicas of another region over, for a cluster that may have served them.
func (m *Manager) Reinvite(ctx context.Context, region string) error {
	return m.backfills.reinviteAll(ctx, region)
}

// AwaitTTL waits until no other replica can delete items of t under an earlier TTL setting.
func (m *Manager) AwaitTTL(ctx context.Context, t *catalog.Table) error {
	return m.ttl.awaitTTL(ctx, t)
}
