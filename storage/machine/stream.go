package machine

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// StreamRetention is how long events are kept, in milliseconds of the partition's time, where
// its settings do not say.
const StreamRetention = schema.StreamRetention

// Stream is a stretch of a partition's events: those since the table's stream was turned
// on, until it was turned off.
type Stream struct {
	ID   uint64
	View command.StreamView
	// First is the number of its first event, and End of the first behind it; 0 while it
	// goes on. ClosedMillis is when it ended.
	First, End   uint64
	ClosedMillis int64
}

// EventKind is what happened to an item.
type EventKind uint8

// The kinds of events.
const (
	Inserted EventKind = iota + 1
	Modified
	Removed
)

// Event is a change of an item as streams tell of it.
type Event struct {
	// Seq numbers the events of a partition without gaps, from 1.
	Seq  uint64
	Kind EventKind
	// Expired says that the item was removed because its time had come.
	Expired bool
	// Millis is the partition's time when it happened.
	Millis int64
	Key    []byte
	// Old and New are the item before and after, as far as the stream's view has them.
	Old, New item.Encoded
}

// Events is what a partition tells of its streams.
type Events struct {
	// Events follow each other.
	Events []Event
	// Next is the number that the next event will get. Those before First are gone.
	First, Next uint64
	Streams     []Stream
}

// An event is up to three records, as two images together may be longer than a value:
//
//	keyspace u64 | 'r' | group u64 | number u64 | part u8
//
// Part 0 is format u8, kind u8, expired u8, Millis uvarint and the key; parts 1 and 2 are
// the old and the new image. From command.SeventhLevel on the format is sizedEventFormat, which
// has the record's share of Meta.EventBytes as a uvarint before the key.
const (
	eventFormat      = 1
	sizedEventFormat = 2
	partHead         = 0
	partOld          = 1
	partNew          = 2
)

func eventKey(ks Keyspace, group, number uint64, part byte) []byte {
	return append(binary.BigEndian.AppendUint64(groupKey(ks, sectionEvents, group), number), part)
}

// stream opens and closes streams as settings say.
func (a *applier) stream(s command.StreamSettings) {
	m := &a.meta
	last := len(m.Streams) - 1
	open := last >= 0 && m.Streams[last].End == 0
	if open && m.Streams[last].ID == s.ID || !open && s.ID == 0 {
		return
	}
	if m.NextEvent == 0 {
		m.FirstEvent, m.NextEvent = 1, 1
	}
	m.Streams = slices.Clone(m.Streams) // readers have the old one
	if open {
		m.Streams[last].End, m.Streams[last].ClosedMillis = m.NextEvent, a.millis
	}
	if s.ID != 0 {
		m.Streams = append(m.Streams, Stream{ID: s.ID, View: s.View, First: m.NextEvent})
		m.Streams = m.Streams[max(0, len(m.Streams)-limits.MaxRetainedStreams):]
	}
}

// tell notes an event, if there is a stream and the item has changed.
func (a *applier) tell(key []byte, before, after item.Encoded, expired bool) {
	if !a.meta.streams() || a.importing || bytes.Equal(before, after) {
		return
	}
	if a.faults.ForgetOld {
		before = nil
	}
	view := a.meta.Settings.Stream.View
	kind := Modified
	switch {
	case before == nil:
		kind = Inserted
	case after == nil:
		kind = Removed
	}
	if !view.HasOld() {
		before = nil
	}
	if !view.HasNew() {
		after = nil
	}
	a.appendEvent(&Event{Kind: kind, Expired: expired, Millis: a.millis, Key: key, Old: before, New: after})
}

// appendEvent stores a stream record under the next number.
func (a *applier) appendEvent(e *Event) {
	key, before, after := e.Key, e.Old, e.New
	a.scratch = append(a.scratch[:0], eventFormat, byte(e.Kind), 0)
	if e.Expired {
		a.scratch[2] = 1
	}
	info := recordInfo{millis: e.Millis}
	a.scratch = binary.AppendUvarint(a.scratch, uint64(e.Millis))
	if a.level >= command.SeventhLevel {
		info.size = int64(len(key) + len(before) + len(after))
		a.scratch[0] = sizedEventFormat
		a.scratch = binary.AppendUvarint(a.scratch, uint64(info.size))
	}
	a.scratch = append(a.scratch, key...)
	ks, group, number := a.p.ks, a.p.group, a.meta.NextEvent
	a.batch.Put(eventKey(ks, group, number, partHead), a.scratch)
	if before != nil {
		a.batch.Put(eventKey(ks, group, number, partOld), before)
	}
	if after != nil {
		a.batch.Put(eventKey(ks, group, number, partNew), after)
	}
	a.told.fresh = append(a.told.fresh, info)
	a.meta.EventBytes += info.size
	a.meta.NextEvent++
}

// keeps is how long events are kept.
func (m *Meta) keeps() int64 {
	if m.Settings != nil && m.Settings.Stream.KeepMillis != 0 {
		return m.Settings.Stream.KeepMillis
	}
	return StreamRetention
}

// streams reports whether there is a stream that goes on.
func (m *Meta) streams() bool { return m.Settings != nil && m.Settings.Stream.ID != 0 }

// looksBack reports whether a write has to know what an item was.
func (m *Meta) looksBack() bool { return m.indexed() || m.streams() }

// trimEvents deletes events that have been kept long enough, a bounded number, and
// forgets streams that have none left.
func (a *applier) trimEvents() error {
	m := &a.meta
	limit := a.trimLimit(m.NextEvent-a.trimming.nextEvent) + a.trimming.extra
	if _, err := a.deleteEvents(m.keeps(), limit); err != nil {
		return err
	}
	over := func(s Stream) bool { return m.streamExpired(s, a.millis) }
	if slices.ContainsFunc(m.Streams, over) {
		m.Streams = slices.DeleteFunc(slices.Clone(m.Streams), over)
	}
	return nil
}

// streamExpired reports whether a stream is closed, empty and past its retention.
func (m *Meta) streamExpired(s Stream, nowMillis int64) bool {
	return s.End != 0 && s.End <= m.FirstEvent && nowMillis-s.ClosedMillis > m.keeps()
}

// deleteEvents deletes up to limit stream records that are older than keep milliseconds.
func (a *applier) deleteEvents(keep int64, limit int) (deleted int, err error) {
	m := &a.meta
	for ; deleted < limit && m.FirstEvent < m.NextEvent; deleted++ {
		info, err := a.eventInfo(m.FirstEvent)
		if err != nil || a.millis-info.millis <= keep {
			return deleted, err
		}
		for part := range byte(partNew + 1) {
			a.batch.Delete(eventKey(a.p.ks, a.p.group, m.FirstEvent, part))
		}
		m.EventBytes -= info.size
		m.FirstEvent++
	}
	return deleted, nil
}

func (a *applier) eventInfo(number uint64) (recordInfo, error) {
	return a.told.of(number, a.meta.NextEvent, func() (recordInfo, error) {
		record, _, err := a.p.engine.Find(eventKey(a.p.ks, a.p.group, number, partHead))
		if err != nil {
			return recordInfo{}, err
		}
		e, size, err := decodeEvent(number, record)
		return recordInfo{millis: e.Millis, size: size}, err
	})
}

// recordInfo is a record's creation time and, for a stream record, its share of Meta.EventBytes.
type recordInfo struct{ millis, size int64 }

// ages is when numbered records were made, as far as Apply has to know.
type ages struct {
	// fresh is those of the records that came after the last commit.
	fresh []recordInfo
	// That of the first is asked for by every entry, so it is remembered.
	number uint64
	info   recordInfo
}

// of describes the record with a number, where next is the number of the next one.
func (t *ages) of(number, next uint64, read func() (recordInfo, error)) (_ recordInfo, err error) {
	if fresh := next - uint64(len(t.fresh)); number >= fresh {
		return t.fresh[number-fresh], nil
	}
	if t.number != number {
		if t.info, err = read(); err != nil {
			t.number = 0
			return recordInfo{}, err
		}
		t.number = number
	}
	return t.info, nil
}

func decodeEvent(number uint64, b []byte) (_ Event, size int64, _ error) {
	r := codec.Reader{Rest: b}
	format, kind, expired, millis := r.Byte(), EventKind(r.Byte()), r.Byte(), int64(r.Uvarint())
	if format == sizedEventFormat {
		size = int64(r.Uvarint())
	}
	if r.Failed() || format < eventFormat || format > sizedEventFormat || kind < Inserted || kind > Removed || expired > 1 {
		return Event{}, 0, storage.Errorf(storage.Corrupt, "event %d cannot be read", number)
	}
	return Event{Seq: number, Kind: kind, Expired: expired == 1, Millis: millis, Key: bytes.Clone(r.Rest)}, size, nil
}

// Events returns events from a number on, at most limit of them, and about maxBytes of
// keys and images.
func (p *Partition) Events(from uint64, limit, maxBytes int) (Events, error) {
	if err := p.usable(); err != nil {
		return Events{}, err
	}
	m := p.meta.Load()
	found := Events{First: m.FirstEvent, Next: m.NextEvent, Streams: m.Streams}
	if limit <= 0 || from >= m.NextEvent {
		return found, nil
	}
	view := p.engine.View()
	defer view.Close()
	from = max(from, m.FirstEvent)
	it := view.Iterate(eventKey(p.ks, p.group, from, 0), eventKey(p.ks, p.group, m.NextEvent, 0), false)
	defer it.Close()
	size := 0
	for it.Next() {
		value, err := it.Value()
		if err != nil {
			return Events{}, p.readError(err)
		}
		number, part := sequenceOf(it.Key()), it.Key()[len(it.Key())-1]
		if part == partHead {
			if len(found.Events) == limit || size >= maxBytes {
				break
			}
			e, _, err := decodeEvent(number, value)
			if err != nil {
				return Events{}, err
			}
			found.Events = append(found.Events, e)
		} else if last := len(found.Events) - 1; last >= 0 && part == partOld {
			found.Events[last].Old = bytes.Clone(value)
		} else if last >= 0 {
			found.Events[last].New = bytes.Clone(value)
		}
		size += len(value)
	}
	if err := p.iterated(it); err != nil {
		return Events{}, err
	}
	// Records may have been trimmed between loading m and opening the view. The reader must
	// learn of the gap.
	if len(found.Events) > 0 && found.Events[0].Seq > from {
		found.First = found.Events[0].Seq
	} else if len(found.Events) == 0 && maxBytes > 0 {
		found.First = m.NextEvent
	}
	return found, p.usable()
}
