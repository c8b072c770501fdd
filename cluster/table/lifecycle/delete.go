package lifecycle

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

const (
	// maxRegionHold bounds the wait of a multi-region cluster for a region, which may be lost.
	maxRegionHold = 24 * time.Hour
	// maxNameHold is how long a table stays DELETING for a backup, which then continues without the name.
	maxNameHold = 30 * time.Second
)

// held reports whether the deletion of a table waits for a backup.
func (tm *Manager) held(table *catalog.Table) bool {
	if !table.Held() {
		return false
	}
	if _, known := tm.heldSince[table.ID]; !known {
		tm.heldSince[table.ID] = time.Now()
	}
	waited := time.Since(tm.heldSince[table.ID])
	if tm.opts.MultiRegion {
		return waited < maxRegionHold
	}
	past := tm.opts.Catalog.State().Past
	return waited < maxNameHold || len(past)-len(unheld(past)) >= maxRetired
}

func unheld(past map[string]*catalog.Table) []*catalog.Table {
	return slices.DeleteFunc(slices.Collect(maps.Values(past)), (*catalog.Table).Held)
}

// drop deletes a table once no transaction needs its commit records.
func (tm *Manager) drop(ctx context.Context, table *catalog.Table) error {
	if tm.held(table) {
		return nil
	}
	lost, ready, err := tm.awaitTransactions(ctx, table)
	if !ready {
		return err
	}
	err = tm.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		current, ok := t.Table(table.Name)
		if !ok || current.ID != table.ID || current.Status != catalog.Deleting || tm.held(current) {
			return nil
		}
		if lost > 0 && lost == len(current.AllPartitions()) && !current.Held() {
			t.DeleteTable(current.Name) // none of its stream can be read
			return nil
		}
		return tm.retire(t, current)
	})
	if err == nil {
		delete(tm.dropping, table.ID)
		delete(tm.heldSince, table.ID)
	}
	return err
}

// maxRetired limits the deleted tables that keep their groups for a backup, and those that keep them for
// an empty stream.
const maxRetired = 100

// retire removes a table from the catalog. Its partitions stay until its stream has expired and its
// backups are complete.
func (tm *Manager) retire(t *catalog.Txn, table *catalog.Table) error {
	now, err := tm.opts.Clock.Now()
	if err != nil {
		return err
	}
	if table.OpenStream() != nil {
		table.StopStream(now.UnixMilli())
	}
	if tm.opts.MultiRegion {
		table.Holds = nil // they have timed out
	}
	if unused(table, now) && !mayHaveBacklog(t.State(), table) {
		t.DeleteTable(table.Name)
		return nil
	}
	if !table.Held() { // a backup includes these settings
		table.Indexes, table.VectorIndexes, table.Expires = nil, nil, ""
	}
	table.Global = nil
	table.Epoch++
	t.RetireTable(table)
	return nil
}

// unused reports whether no backup or stream reader needs the partitions of a deleted table.
func unused(t *catalog.Table, now time.Time) bool {
	last := t.LatestStream()
	return !t.Held() && (last == nil || t.StreamExpired(last, now.UnixMilli()))
}

func deletedFirst(a, b *catalog.Table) int {
	closed := func(t *catalog.Table) int64 {
		if last := t.LatestStream(); last != nil {
			return last.ClosedMillis
		}
		return 0
	}
	return cmp.Or(cmp.Compare(closed(a), closed(b)), cmp.Compare(a.ID, b.ID))
}
