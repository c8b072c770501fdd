package journal

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// EventKind is what happened to an item.
type EventKind uint8

// The kinds of events.
const (
	Inserted EventKind = iota + 1
	Modified
	Removed
)

// Event is a stream record: one change to one item.
type Event struct {
	// Seq numbers the events of a partition without gaps, from 1.
	Seq  uint64
	Kind EventKind
	// Expired marks a deletion by TTL.
	Expired bool
	Origin  Origin
	// Millis is the partition clock at the change.
	Millis int64
	// SequenceMillis is the time in the record's sequence number. Unlike Millis, it never falls within a
	// shard. It is 0 in records from before command.VersionSequenceTimes.
	SequenceMillis int64
	Key            []byte
	// Old and New are the item images that the stream's view type includes.
	Old, New item.Encoded
}

// An event is stored in up to three parts, because two images may not fit in one engine value:
//
//	keyspace u64 | 'r' | group u64 | number u64 | part u8
//
// Part 0 is format u8, kind u8, Event.Flags u8, Event.AppendTimes and the key. Parts 1 and 2 are the old
// and the new image. From command.VersionStreamSizes on the format is sizedHeadFormat, which has the
// record's share of Meta.EventBytes as a uvarint before the key. From command.VersionCompactStreamRecords on, a small
// record has only part 0, in compactFormat.
const (
	headFormat      = 1
	sizedHeadFormat = 2
	compactFormat   = 3
	partHead        = 0
	partOld         = 1
	partNew         = 2
)

// decodeHead decodes part 0 without any images.
func decodeHead(number uint64, b []byte) (_ Event, size int64, _ error) {
	return decodePart(number, b, false)
}

func decodePart(number uint64, b []byte, withImages bool) (_ Event, size int64, _ error) {
	r := codec.Reader{Rest: b}
	format, kind, flags := r.Byte(), EventKind(r.Byte()), r.Byte()
	e := Event{Seq: number, Kind: kind}
	e.SetFlags(flags)
	e.ReadTimes(&r, flags)
	if format >= sizedHeadFormat {
		size = int64(r.Uvarint())
	}
	if format != compactFormat {
		e.Key = bytes.Clone(r.Rest)
	} else if e.Key = bytes.Clone(r.Bytes()); withImages {
		e.Old, e.New = readCompactImages(&r)
	}
	if r.Failed() || format < headFormat || format > compactFormat || kind < Inserted || kind > Removed || flags > maxEventFlags {
		return Event{}, 0, storage.Errorf(storage.Corrupt, "stream record %d cannot be read", number)
	}
	return e, size, nil
}

// StreamRetention returns how long a partition keeps stream records, in milliseconds.
func StreamRetention(m *layout.Meta) int64 {
	if m.Settings != nil && m.Settings.Stream.RetentionMillis != 0 {
		return m.Settings.Stream.RetentionMillis
	}
	return schema.StreamRetention
}

// ConfigureStream closes the open stream and opens a new one, as s requires.
func ConfigureStream(m *layout.Meta, s command.StreamSettings, now int64) {
	last := len(m.Streams) - 1
	open := last >= 0 && m.Streams[last].End == 0
	if open && m.Streams[last].ID == s.ID || !open && s.ID == 0 {
		return
	}
	if m.NextEvent == 0 {
		m.FirstEvent, m.NextEvent = 1, 1
	}
	m.Streams = slices.Clone(m.Streams) // readers share the old slice
	if open {
		m.Streams[last].End, m.Streams[last].ClosedMillis = m.NextEvent, now
	}
	if s.ID != 0 {
		m.Streams = append(m.Streams, layout.Stream{ID: s.ID, View: s.View, First: m.NextEvent})
		m.Streams = m.Streams[max(0, len(m.Streams)-limits.MaxRetainedStreams):]
	}
}

// DropExpiredStreams removes the streams that are closed, empty, past their retention and without a cursor.
func DropExpiredStreams(m *layout.Meta, now int64) {
	expired := func(s layout.Stream) bool { return streamExpired(m, s, now) }
	if slices.ContainsFunc(m.Streams, expired) {
		m.Streams = slices.DeleteFunc(slices.Clone(m.Streams), expired)
	}
}

func streamExpired(m *layout.Meta, s layout.Stream, nowMillis int64) bool {
	return s.End != 0 && s.End <= m.FirstEvent && nowMillis-s.ClosedMillis > StreamRetention(m) &&
		!slices.ContainsFunc(m.Cursors, func(c command.StreamCursor) bool { return c.Stream == s.ID })
}

// AppendEvent stores a stream record under the next sequence number, in the format of a cluster
// version. It ignores e.Seq.
func (w *Writer) AppendEvent(b *engine.Batch, m *layout.Meta, clusterVersion command.ClusterVersion, e *Event) {
	key, before, after := e.Key, e.Old, e.New
	w.buf = append(w.buf[:0], headFormat, byte(e.Kind), e.Flags())
	info := recordInfo{millis: e.Millis}
	w.buf = e.AppendTimes(w.buf)
	if clusterVersion >= command.VersionStreamSizes {
		info.size = int64(len(key) + len(before) + len(after))
		w.buf[0] = sizedHeadFormat
		w.buf = binary.AppendUvarint(w.buf, uint64(info.size))
	}
	ks, group, number := w.ks, w.group, m.NextEvent
	if clusterVersion >= command.VersionCompactStreamRecords {
		w.buf, info.compact = appendCompact(w.buf, e)
	}
	if info.compact {
		w.buf[0] = compactFormat
		b.Put(layout.StreamKey(ks, group, number, partHead), w.buf, after)
		info.head = len(w.buf) + len(after)
	} else {
		b.Put(layout.StreamKey(ks, group, number, partHead), w.buf, key)
		info.head = len(w.buf) + len(key)
		if before != nil {
			b.Put(layout.StreamKey(ks, group, number, partOld), before)
		}
		if after != nil {
			b.Put(layout.StreamKey(ks, group, number, partNew), after)
		}
	}
	w.events.pending = append(w.events.pending, info)
	m.EventBytes += info.size
	m.NextEvent++
}

// SkipEvents advances the numbering to next. The partition must hold no stream records.
func (w *Writer) SkipEvents(m *layout.Meta, next uint64) {
	m.FirstEvent, m.NextEvent = next, next
	w.events.pending, w.ahead = w.events.pending[:0], w.ahead[:0]
}

// DeleteEvents deletes up to limit stream records that are older than keep milliseconds, even if a
// cursor holds them.
func (w *Writer) DeleteEvents(b *engine.Batch, m *layout.Meta, now, keep int64, limit int) (deleted int, err error) {
	for ; deleted < limit && m.FirstEvent < m.NextEvent; deleted++ {
		info, err := w.eventInfo(m, m.FirstEvent)
		if err != nil || now-info.millis <= keep {
			return deleted, err
		}
		w.deleteOldest(b, m, info)
	}
	return deleted, nil
}

func (w *Writer) deleteOldest(b *engine.Batch, m *layout.Meta, info recordInfo) {
	b.Remove(layout.StreamKey(w.ks, w.group, m.FirstEvent, partHead), info.head)
	if !info.compact {
		b.Delete(layout.StreamKey(w.ks, w.group, m.FirstEvent, partOld))
		b.Delete(layout.StreamKey(w.ks, w.group, m.FirstEvent, partNew))
	}
	m.EventBytes -= info.size
	m.FirstEvent++
	if m.HeldEvents > 0 {
		m.HeldEvents--
		m.HeldBytes -= info.size
	}
}

func (w *Writer) eventInfo(m *layout.Meta, number uint64) (recordInfo, error) {
	return w.events.get(number, m.NextEvent, func() (recordInfo, error) {
		if number-w.aheadFrom >= uint64(len(w.ahead)) {
			if err := w.readAhead(number); err != nil {
				return recordInfo{}, err
			}
		}
		if len(w.ahead) == 0 {
			return w.readInfo(number) // which reports what is wrong with the record
		}
		return w.ahead[number-w.aheadFrom], nil
	})
}

// readAheadRecords is how many stream records are described by one scan. A lookup for each would be
// most of the cost of a write to a table whose records are expiring.
const readAheadRecords = 128

// readAhead describes consecutive committed records, starting at from.
func (w *Writer) readAhead(from uint64) error {
	w.aheadFrom, w.ahead = from, w.ahead[:0]
	view := w.engine.View()
	defer view.Close()
	it := view.Iterate(layout.StreamKey(w.ks, w.group, from, partHead), layout.StreamKey(w.ks, w.group, from+readAheadRecords, partHead), false)
	defer it.Close()
	for it.Next() {
		if it.Key()[len(it.Key())-1] != partHead {
			continue
		}
		record, err := it.Value()
		if err != nil {
			return err
		}
		number := layout.Sequence(it.Key())
		info, err := decodeInfo(number, record)
		if err != nil || number != from+uint64(len(w.ahead)) {
			break
		}
		w.ahead = append(w.ahead, info)
	}
	return it.Err()
}

func (w *Writer) readInfo(number uint64) (recordInfo, error) {
	record, _, err := w.engine.Find(layout.StreamKey(w.ks, w.group, number, partHead))
	if err != nil {
		return recordInfo{}, err
	}
	return decodeInfo(number, record)
}

func decodeInfo(number uint64, record []byte) (recordInfo, error) {
	e, size, err := decodeHead(number, record)
	return recordInfo{millis: e.Millis, size: size, compact: err == nil && record[0] == compactFormat, head: len(record)}, err
}
