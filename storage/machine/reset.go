package machine

import (
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A region whose time was far ahead leaves that time in its partition clocks and item versions.
// command.ResetVersion removes it. Only ClaimToken also lowers a clock. docs/design/clocks.md
// explains why that is safe.

// yieldedTime is the time of a version that loses against every write.
const yieldedTime hlc.Timestamp = 1

// inFuture reports whether a time is far ahead of the entry's own wall time.
func (a *applier) inFuture(millis int64) bool {
	return a.level >= command.VersionVersionReset && a.entryMillis > 0 && millis > a.entryMillis+command.FutureMillis
}

// applyReset executes a ResetVersion command. The item does not change, so locks and fences do not
// matter, and streams, journals and indexes are not told.
func (a *applier) applyReset(c *command.Command, res *command.Result) error {
	if res.Err = a.checkKey(c.Key); res.Err != nil {
		return nil
	}
	lead := hlc.FromMillis(a.entryMillis + c.Reset.LeadMillis)
	if a.resetClock(lead) {
		res.Seq = command.ResetClock
	}
	old, err := a.stored(c.Key)
	if err != nil {
		return err
	}
	res.Version = old.Version
	if !a.inFuture(old.Version.Time.Millis()) {
		if a.inFuture(old.TombstoneMillis) { // a tombstone that arrived meanwhile, which GC would keep until then
			old.TombstoneMillis = a.millis
			a.scratch = layout.AppendRecord(a.scratch[:0], &old)
			a.overlay[string(c.Key)] = a.batch.Put(a.itemKey(c.Key), a.scratch)
		}
		return nil
	}
	e := effect{action: adopt, item: old.Item, size: old.Size, oversizedKey: old.OversizedKey, same: true}
	if old.Version.Region == a.p.region || c.Reset.TakeOver {
		var seen hlc.Timestamp
		e.saw, seen = a.resetVector(a.versionVector(&old))
		res.Version = hlc.Version{Time: max(lead, a.time, seen.Next().Next(), a.meta.GCFloor.Next()), Region: a.p.region}
		res.Seq |= command.ResetRenewed
		if old.Metadata != nil {
			if e.metadata, err = stateOf(&old).Renew(res.Version, hlc.FromMillis(a.entryMillis+command.FutureMillis+1)-1); err != nil {
				return err
			}
		}
	} else {
		// The writer renews its own version, and may have overwritten the item since. A new version
		// from here could win against that.
		e.saw, _ = a.resetVector(old.Saw)
		res.Version.Time = yieldedTime
		res.Seq |= command.ResetYielded
	}
	res.Applied = true
	a.write(c.Key, &old, res.Version, e)
	return nil
}

// resetClock sets the partition's times back to that of the entry, and its version floors to lead.
// It reports whether any was far in the future.
func (a *applier) resetClock(lead hlc.Timestamp) bool {
	m := &a.meta
	if !a.inFuture(max(m.WallMillis, m.MaxTime.Millis(), m.GCFloor.Millis())) {
		return false
	}
	if a.inFuture(m.WallMillis) {
		now, sequenceMillis := a.entryMillis, m.WallMillis+m.SequenceLead
		m.WallMillis, a.millis, a.time = now, now, hlc.FromMillis(now)
		a.keepSequenceAfter(sequenceMillis)
		m.UnkeyedTokensUntil = min(m.UnkeyedTokensUntil, now+TokenWindow)
		// A GC threshold in the future would cover tombstones that are yet to be written.
		m.GCRounds.Threshold = min(m.GCRounds.Threshold, now)
		for i, began := range m.GCRounds.Began {
			m.GCRounds.Began[i] = min(began, now)
		}
		// The queues are not replicated state. They must not skip what a restarted peer would find.
		a.tokens.byGroup, a.tokens.keyed, a.tokens.newPeriod = tokenQueue{}, tokenQueue{}, true
		for i := range a.p.tokens.cursors {
			a.p.tokens.cursors[i].Store(nil)
		}
	}
	if a.inFuture(m.GCFloor.Millis()) {
		m.GCFloor = lead
	}
	if a.inFuture(m.Unconfirmed.After.Millis()) {
		m.Unconfirmed.Start, m.Unconfirmed.After = 0, 0
	}
	if a.inFuture(m.MaxTime.Millis()) {
		m.MaxTime = max(lead, a.time)
	}
	return true
}

// resetVector returns a version vector without future times, which would hide later conflicts, and
// its newest time.
func (a *applier) resetVector(saw []byte) (reset []byte, newest hlc.Timestamp) {
	if saw == nil {
		return nil, 0
	}
	reset = make([]byte, 0, len(saw))
	for len(saw) > 0 {
		v, rest, err := hlc.Decode(saw)
		if err != nil {
			break // crdt.VectorCovers reports malformed vectors
		}
		if a.inFuture(v.Time.Millis()) {
			v.Time = hlc.FromMillis(a.millis)
		}
		reset, newest, saw = v.Append(reset), max(newest, v.Time), rest
	}
	return reset, newest
}

// awaitReset refuses a merge that would lose against another region's version from the far future.
// That version is about to yield, and the sender would not send the item again.
func (a *applier) awaitReset(c *command.Command, old *layout.Record) *storage.Error {
	if old.Version.Region == a.p.region || !a.inFuture(old.Version.Time.Millis()) || a.inFuture(c.Version.Time.Millis()) {
		return nil
	}
	return storage.Errorf(storage.Unavailable,
		"region %s holds item versions that are far in the future: check its clocks, then run roundtable replication reset-versions there", a.p.region)
}
