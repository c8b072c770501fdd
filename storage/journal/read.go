package journal

import (
	"bytes"
	"slices"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Events is a page of stream records, with the bounds of the log.
type Events struct {
	// Events has consecutive sequence numbers.
	Events []Event
	// Records before First have been trimmed. Next is the next number to be assigned.
	First, Next uint64
	Streams     []layout.Stream
	// The rest is set only if the partition has cursors or held records. The records from First to before
	// Horizon have expired, and only cursors may read them. Bytes is the size of all records.
	Cursors command.StreamCursors
	Horizon uint64
	Bytes   int64
}

// Events returns up to limit stream records, and about maxBytes of keys and images, starting at
// from. m is a committed Meta, which may be out of date.
func (j *Journal) Events(m *layout.Meta, from uint64, limit, maxBytes int) (Events, error) {
	found := Events{First: m.FirstEvent, Next: m.NextEvent, Streams: m.Streams}
	if m.HasCursorState() {
		found.Cursors, found.Horizon, found.Bytes = m.Cursors, m.FirstEvent+m.HeldEvents, m.EventBytes
	}
	if limit <= 0 || from >= m.NextEvent {
		return found, nil
	}
	view := j.engine.View()
	defer view.Close()
	from = max(from, m.FirstEvent)
	it := view.Iterate(layout.StreamKey(j.ks, j.group, from, 0), layout.StreamKey(j.ks, j.group, m.NextEvent, 0), false)
	defer it.Close()
	size := 0
	for it.Next() {
		value, err := it.Value()
		if err != nil {
			return Events{}, err
		}
		number, part := layout.Sequence(it.Key()), it.Key()[len(it.Key())-1]
		if part == partHead {
			if len(found.Events) == limit || size >= maxBytes {
				break
			}
			e, _, err := decodePart(number, value, true)
			if err != nil {
				return Events{}, err
			}
			found.Events = append(found.Events, e)
			size += max(0, len(e.Key)+len(e.Old)+len(e.New)-len(value)) // a compact record expands
		} else if last := len(found.Events) - 1; last >= 0 && part == partOld {
			found.Events[last].Old = bytes.Clone(value)
		} else if last >= 0 {
			found.Events[last].New = bytes.Clone(value)
		}
		size += len(value)
	}
	if err := it.Err(); err != nil {
		return Events{}, err
	}
	// Records may have been trimmed between loading m and opening the view. The reader must
	// learn of the gap.
	if len(found.Events) > 0 && found.Events[0].Seq > from {
		found.First = found.Events[0].Seq
	} else if len(found.Events) == 0 && maxBytes > 0 {
		found.First = m.NextEvent
	}
	return found, nil
}

// EventsDue reports whether a stream record or a closed stream is past its retention. It returns
// engine.ErrNotFound if the oldest record of m was trimmed concurrently.
func (j *Journal) EventsDue(m *layout.Meta, now int64) (bool, error) {
	if released(m) {
		return true, nil
	}
	oldest := m.FirstEvent + m.HeldEvents
	if oldest == m.NextEvent {
		return slices.ContainsFunc(m.Streams, func(s layout.Stream) bool { return streamExpired(m, s, now) }), nil
	}
	record, err := j.engine.Get(layout.StreamKey(j.ks, j.group, oldest, partHead))
	if err != nil {
		return false, err
	}
	e, _, err := decodeHead(oldest, record)
	return now-e.Millis > StreamRetention(m), err
}
