package replication

import (
	"context"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// History serves a rolled-back region that looks for the deletions it has missed: see missed_deletions.go.
func (h handler) History(ctx context.Context, from string, keys *link.Shipment) (history link.History, err error) {
	t, err := h.r.receiver.Admit(from, keys)
	if err != nil || h.r.config.Cluster.State().Region.Level < command.VersionMissedDeletions {
		return link.History{}, err
	}
	// Read first, so that the keys reflect all writes through that time.
	if history.Complete, err = h.r.completeThrough(ctx, t, from, keys); err != nil {
		return link.History{}, err
	}
	history.Oldest, err = h.r.receiver.OldestWrites(ctx, from, keys)
	return history, err
}

// Recall counts the sampled writes that this replica has lost. If the caller was restored, it may ask for
// writes that have been deleted and collected since.
func (h handler) Recall(ctx context.Context, from string, samples *link.Shipment) (int, error) {
	t, err := h.r.receiver.Admit(from, samples)
	if err != nil {
		return 0, err
	}
	missing, err := h.r.receiver.Recall(ctx, from, samples, 0)
	if missing == 0 || err != nil {
		return 0, err
	}
	collected, err := h.r.collectedByGroup(ctx, t, from)
	if err != nil {
		return 0, err
	}
	return h.r.receiver.Recall(ctx, from, samples, slices.Max(slices.Collect(maps.Values(collected))))
}

// completeThrough returns, for each key, a time through which this replica has received all writes that a region may
// hold, and after which it has missed no tombstone. Only the key's own partition can tell, because a forced recovery
// empties some partitions and keeps the others.
func (r *Replicator) completeThrough(ctx context.Context, t *catalog.Table, region string, keys *link.Shipment) (all []hlc.Timestamp, _ error) {
	collected, err := r.collectedByGroup(ctx, t, region)
	if err != nil {
		return nil, err
	}
	states, err := keys.States()
	if err != nil {
		return nil, err
	}
	// A backfill lacks the tombstones that were collected before it.
	var backfilled hlc.Timestamp
	if self := r.config.Self.Region; globaltable.BackfillCovers(t.Global, self, region) {
		backfilled = r.unlessFuture(hlc.FromMillis(max(t.Global.Members[self].Version.Time.Millis()-clock.Tolerance.Milliseconds(), 0)))
	}
	for _, state := range states {
		key, err := t.EncodeKeyOf(state.Item)
		if err != nil {
			return nil, err
		}
		all = append(all, max(backfilled, collected[uint64(t.Find(key).Group)]))
	}
	return all, nil
}

// collectedByGroup returns the collectedThrough of a table's partitions. GC rounds have delivered all writes
// up to that time. It comes from the partitions, so that it is rolled back with their items.
func (r *Replicator) collectedByGroup(ctx context.Context, t *catalog.Table, region string) (map[uint64]hlc.Timestamp, error) {
	progress, err := r.config.Cluster.Progress(ctx, t.Global.ID, region)
	if err != nil {
		return nil, err
	}
	collected := map[uint64]hlc.Timestamp{}
	for _, p := range progress {
		collected[p.Group] = max(collected[p.Group], r.unlessFuture(p.Collected))
	}
	silent := func(p *catalog.Partition) bool { _, ok := collected[uint64(p.Group)]; return !ok }
	if len(t.Partitions) == 0 || slices.ContainsFunc(t.Partitions, silent) {
		return nil, storage.Errorf(storage.Unavailable, "a partition has no leader in region %s", r.config.Self.Region)
	}
	return collected, nil
}

// unlessFuture returns 0 for a time from a wrong clock, which proves nothing.
func (r *Replicator) unlessFuture(t hlc.Timestamp) hlc.Timestamp {
	if t.Millis() > r.config.Now().UnixMilli() {
		return 0
	}
	return t
}

// collectedThrough returns the time through which a partition may have collected tombstones. A change of the
// replica set resets the threshold, but not the floor.
func collectedThrough(m *layout.Meta) hlc.Timestamp {
	return max(m.GCFloor, hlc.FromMillis(m.GCRounds.Threshold))
}
