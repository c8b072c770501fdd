package machine

import (
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Tombstone GC rounds (command.Turn) tell a partition which deletions have reached all regions.
// Package globaltable starts a round in any region only after every change made before the previous
// round has reached all regions. For the data that a partition held when round n began:
//
//   - All of it was written before round n+1 began in its region of origin.
//   - Every region has it once round n+2 begins anywhere, so reads in that round reflect it.
//   - Whatever was read for replication in earlier rounds has arrived once round n+3 begins.
//
// A tombstone stored before round n can therefore be collected in round n+3. A merge that was read
// before round n+2 and arrives after that has been abandoned by its sender. It is rejected, because
// it could resurrect an item whose tombstone was collected.

// beginGCRound starts a round unless it has already started. A gap in the numbers discards the
// earlier rounds, because a different set of regions agreed on them.
func (a *applier) beginGCRound(number uint64, res *command.Result) {
	last := a.meta.GCRounds
	if number <= last.Last {
		return
	}
	next := layout.GCRounds{Last: number, Seq: a.meta.NextSeq - 1, Began: [3]int64{a.millis}, Old: last.Old}
	if number == last.Last+1 {
		next.Began[1], next.Began[2] = last.Began[0], last.Began[1]
		next.Threshold = last.Began[2]
	}
	if next.Threshold > 0 {
		next.Old = number - 1
	}
	a.meta.GCRounds = next
	res.Applied = true
}

// refuseStale refuses a merge that was read before tombstones that have been collected.
func (a *applier) refuseStale(c *command.Command) *storage.Error {
	if c.Turn == 0 || c.Turn >= a.meta.GCRounds.Old || a.faults.MergeBlindly {
		return nil
	}
	return storage.Errorf(storage.Unavailable, "the state was read in turn %d, and may have been deleted by turn %d: read it again", c.Turn, a.meta.GCRounds.Old)
}

// collectible reports whether every region has this tombstone or a newer write. A tombstone whose
// version is ahead of the GC threshold is kept, because any write after its collection must have a
// newer version.
func (a *applier) collectible(s *layout.Record) bool {
	forget := a.meta.GCRounds.Threshold
	return a.level >= command.VersionTombstoneGC && s.TombstoneMillis < forget && s.Version.Time < hlc.FromMillis(forget)
}
