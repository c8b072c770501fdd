package machine

import (
	"math"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A restored region infers from their times which of its items were deleted. Its clock may be wrong, so that must not
// apply to the writes that it has taken since the restore. See docs/design/tombstone-gc.md.

// InferredDeletion is the Turn of a Merge whose tombstone is such an inference, and was not read in any region.
const InferredDeletion = math.MaxUint64

// noteStart keeps Meta.Unconfirmed current. It precedes the entry's effect on the partition's times.
func (a *applier) noteStart(b *command.Batch) {
	m := &a.meta
	a.unconfirmedSince, a.regionStart = b.UnconfirmedSince, b.Start
	if b.Level < command.VersionUnconfirmedWrites || a.startUnknown() || b.Start == m.Unconfirmed.Start {
		return
	}
	// The writes of an earlier start may have been sent, and deleted, after the disks were copied.
	m.Unconfirmed = layout.Unconfirmed{}
	// A version far in the future must not pass its time on to all writes.
	if b.Start != 0 && a.regions > 0 && m.MaxTime.Millis() <= max(m.WallMillis, a.entryMillis)+command.FutureMillis {
		m.Unconfirmed = layout.Unconfirmed{Start: b.Start, After: m.MaxTime.Next()}
	}
}

// startUnknown reports whether the entry's leader cannot tell yet if Meta.Unconfirmed is of the region's last start.
func (a *applier) startUnknown() bool { return a.unconfirmedSince != 0 && a.regionStart == 0 }

// spareUnconfirmed moves an inferred deletion before the region's unconfirmed writes to an item. It reports whether
// anything is left to delete.
func (a *applier) spareUnconfirmed(c *command.Command, old *layout.Record, res *command.Result) (applies bool, err error) {
	after := a.meta.Unconfirmed.After
	for v := range Writes(old) {
		if after == 0 || v.Region != a.p.region || v.Time <= after {
			continue
		}
		if a.startUnknown() {
			res.Err = storage.Errorf(storage.Unavailable, "the partition's leader is still starting")
			return false, nil
		}
		c.Version.Time = min(c.Version.Time, after)
		oldest, _, err := OldestWrite(old)
		return oldest < after, err
	}
	return true, nil
}
