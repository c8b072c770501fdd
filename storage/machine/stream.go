package machine

import (
	"bytes"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/crdt"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// recordEvent appends a stream record if a stream is enabled and the item has changed.
func (a *applier) recordEvent(key []byte, old *layout.Record, v hlc.Version, e *effect) {
	before, after := old.Item, e.item
	if !a.meta.StreamEnabled() || a.importing || bytes.Equal(before, after) {
		return
	}
	if a.faults.ForgetOld {
		before = nil
	}
	view := a.meta.Settings.Stream.View
	kind := journal.Modified
	switch {
	case before == nil:
		kind = journal.Inserted
	case after == nil:
		kind = journal.Removed
	}
	if !view.HasOld() {
		before = nil
	}
	if !view.HasNew() {
		after = nil
	}
	event := journal.Event{Kind: kind, Expired: e.action == expire, Origin: a.originOf(old, v, e), Millis: a.millis, Key: key, Old: before, New: after}
	if a.hasSequenceTimes() {
		event.SequenceMillis = a.millis + a.meta.SequenceLead
	}
	a.journal.AppendEvent(&a.batch, &a.meta, a.level, &event)
}

// hasSequenceTimes goes by the partition's cluster version, which never falls, and not by the entry's.
func (a *applier) hasSequenceTimes() bool {
	return a.meta.ClusterVersion >= command.VersionSequenceTimes
}

// keepSequenceAfter makes the sequence numbers of later stream records follow those with a time.
func (a *applier) keepSequenceAfter(sequenceMillis int64) {
	if m := &a.meta; a.hasSequenceTimes() && m.NextEvent > 1 {
		m.SequenceLead = min(max(m.SequenceLead, sequenceMillis-a.millis), maxTime.Millis())
	}
}

// originOf assigns a change to one replica of a global table. Several replicas may expire an item, so
// that deletion belongs to the region that wrote the item last. If that region is no longer a replica,
// it belongs to each region that performs it.
func (a *applier) originOf(old *layout.Record, v hlc.Version, e *effect) journal.Origin {
	switch writer := old.Version.Region; {
	case a.level < command.VersionStreamOrigins:
		return journal.UnknownOrigin
	case e.action == expire:
		if _, replica := a.consumers[RegionPrefix+writer]; !replica {
			return journal.LocalExpiry
		}
	case e.action != adopt:
		return journal.LocalWrite
	case e.item == nil && writer == a.p.region && v.Time == old.Version.Time.Next(): // stamp reserves this time for TTL
		return journal.LocalExpiry
	case writer == a.p.region && (&crdt.State{Metadata: e.metadata}).Expired():
		// The expiring region may not have seen this one's last write. If several regions have such a
		// write, the deletion belongs to each.
		return journal.LocalExpiry
	}
	return journal.RemoteOrigin
}

// needsOldItem reports whether a write must read the item that it replaces.
func needsOldItem(m *layout.Meta) bool { return m.HasIndexes() || m.StreamEnabled() || m.HasVectors() }

// trimEvents deletes a bounded number of expired stream records, and drops expired streams.
func (a *applier) trimEvents() error {
	m := &a.meta
	limit := a.trimLimit(m.NextEvent-a.trimming.nextEvent) + a.trimming.extra
	if err := a.journal.TrimEvents(&a.batch, m, a.millis, limit); err != nil {
		return err
	}
	journal.DropExpiredStreams(m, a.millis)
	return nil
}

// Events returns up to limit stream records, and about maxBytes of keys and images, starting at from.
func (p *Partition) Events(from uint64, limit, maxBytes int) (journal.Events, error) {
	if err := p.usable(); err != nil {
		return journal.Events{}, err
	}
	found, err := p.journal.Events(p.meta.Load(), from, limit, maxBytes)
	if err != nil {
		return journal.Events{}, p.readError(err)
	}
	return found, p.usable()
}
