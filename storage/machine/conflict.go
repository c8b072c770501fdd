package machine

import (
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/crdt"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// When two regions write an item concurrently, the last writer wins and reads never show the other
// write. The partition that merges the two therefore logs the loser as a conflict.
//
// A version vector, layout.Record.Saw, distinguishes concurrent writes from ordinary overwrites. It holds
// the newest preceding version from each other region. That region's earlier writes were either
// seen too or had already lost. A region that may have been restored from old disks
// leaves a gap in the vector for the writes that it may have lost.
//
// A conflict is logged in each region that held the other write, which may be only one. It is
// logged again if a replication batch is redelivered.

// versionVector returns the vector of a local write that replaces old. It is nil for tables without
// replicas.
func (a *applier) versionVector(old *layout.Record) []byte {
	if a.level < command.VersionConflictRecords || a.regions == 0 {
		return nil
	}
	if a.vector == nil {
		a.vector = make([]byte, 0, 256)
	}
	return stateOf(old).NextVector(a.vector, a.p.region)
}

// writeVector is versionVector with gaps, for the write v.
func (a *applier) writeVector(old *layout.Record, v hlc.Version) []byte {
	if a.level < command.VersionVectorGaps || a.regions == 0 {
		return a.versionVector(old)
	}
	if a.vector == nil {
		a.vector = make([]byte, 0, 256)
	}
	return stateOf(old).NextVectorWithGaps(a.vector, v, crdt.Restart{Since: a.unconfirmedSince, Floor: max(a.meta.GCFloor, yieldedTime)})
}

// missed reports whether the newer of two writes, with the vector saw, was made without knowledge of the older one.
func (a *applier) missed(saw []byte, newer, older hlc.Version) (bool, error) {
	if a.level >= command.VersionVectorGaps && crdt.InGap(saw, older) {
		return true, nil
	}
	if saw == nil || newer.Region == older.Region {
		return false, nil
	}
	seen, err := crdt.VectorCovers(saw, older)
	return !seen, err
}

// detectConflict logs a conflict if the merged write and old are concurrent. It returns the
// conflict's number, or 0 for none. If foreseen is set, old comes from a prior and lacks its item.
func (a *applier) detectConflict(c *command.Command, old *layout.Record, foreseen bool) (number uint64, err error) {
	if a.level < command.VersionConflictRecords || old.Version.IsZero() {
		return 0, nil
	}
	won := c.Version.Newer(old.Version)
	saw, newer, older := old.Saw, old.Version, c.Version
	if won {
		saw, newer, older = c.Saw, c.Version, old.Version
	}
	if missed, err := a.missed(saw, newer, older); err != nil || !missed {
		return 0, err
	}
	if foreseen && old.Exists {
		full, err := a.stored(c.Key)
		if err != nil {
			return 0, err
		}
		old = &full
	}
	// Equal items may hide a lost update, such as one of two increments. Two deletions lose nothing.
	equal := old.Holds(c.Item)
	if equal && (c.Item == nil || a.level < command.VersionEqualConflicts) {
		return 0, nil
	}
	lost := journal.Conflict{Lost: c.Version, Won: old.Version, Item: c.Item}
	if won {
		lost = journal.Conflict{Lost: old.Version, Won: c.Version, Item: old.Item}
	}
	lost.Key, lost.Millis, lost.Equal = c.Key, a.millis, equal
	return a.journal.AppendConflict(&a.batch, &a.meta, &lost), nil
}

// trimConflicts deletes a bounded number of expired conflicts.
func (a *applier) trimConflicts() error {
	limit := a.trimLimit(a.meta.NextConflict - a.trimming.nextConflict)
	_, err := a.journal.DeleteConflicts(&a.batch, &a.meta, a.millis, journal.ConflictRetention(&a.meta), limit)
	return err
}

// Conflicts returns up to limit conflicts, and about maxBytes, starting at from. The next page
// starts at next.
func (p *Partition) Conflicts(from uint64, limit, maxBytes int) (found []journal.Conflict, next uint64, err error) {
	if err := p.usable(); err != nil {
		return nil, 0, err
	}
	if found, next, err = p.journal.Conflicts(p.meta.Load(), from, limit, maxBytes); err != nil {
		return nil, 0, p.readError(err)
	}
	return found, next, p.usable()
}

// DroppedConflicts returns how many records are missing from the conflict log because it was full.
func (p *Partition) DroppedConflicts() journal.Dropped {
	return journal.DroppedConflicts(p.meta.Load())
}
