package globaltable

import (
	"context"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
)

// This file has what a region needs that may have been restored from old disks.

// ExchangeNow returns nil once this node's catalog has all that another region knew of their tables at the call.
// It may run on any node.
func (m *Manager) ExchangeNow(ctx context.Context, region string) error {
	if err := m.exchange(ctx, region, m.options.Link(region)); err != nil {
		return err
	}
	return m.options.Catalog.Refresh(ctx)
}

// RefillError returns the error for a client's request to a region's replica that is Refilling, or nil for any other.
// Its kind is that for every CREATING table.
func RefillError(t *catalog.Table, region string) error {
	if t.Global == nil || !Refilling(t.Global, region) || t.Global.Members[region].Draining() {
		return nil
	}
	return storage.Errorf(storage.ResourceNotFound, "Requested resource not found: The replica of table %s in region %s has lost data, "+
		"and is being backfilled from the other regions. Use one of them until DescribeTable reports this replica as ACTIVE.", t.Name, region)
}

// MayHaveMissedDeletions reports whether a region's replica is being backfilled on top of its old items.
func MayHaveMissedDeletions(g *catalog.Global, region string) bool {
	return Refilling(g, region) && g.Members[region].Again
}

// Accepted reports whether a region's membership may come from Reinvite. Another cluster has then stood for the
// region in GC rounds and backfills, which therefore prove nothing about the writes of this one.
func Accepted(g *catalog.Global, region string) bool {
	member := g.Members[region]
	return member.Version.Region != region && slices.ContainsFunc(member.Sources, func(entry string) bool { return strings.HasPrefix(entry, "@") })
}

// BackfillCovers reports whether a region's backfill has given it all that a source had at its start. A source
// sends the writes of third regions only to a member that is marked Again.
func BackfillCovers(g *catalog.Global, region, source string) bool {
	member := g.Members[region]
	return member.Status == catalog.ReplicaActive && slices.Contains(member.Sources, source) && (member.Again || len(AwaitedRefills(g, region)) == 0)
}

// noteRollback has this region backfilled again if it learns of its own activation, which it must have lost.
// As an ACTIVE member it would send its old items to all others at once.
func (b *backfiller) noteRollback(before, merged *catalog.Global) {
	was, is := before.Members[b.local.self], merged.Members[b.local.self]
	if !is.Present || is.Status != catalog.ReplicaActive || is.Version == was.Version && was.Status == catalog.ReplicaActive {
		return
	}
	merged.Invite(b.local.self, b.local.self, b.local.now().UnixMilli())
}
