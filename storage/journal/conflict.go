package journal

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Conflict records a write that lost to a concurrent write in another region.
type Conflict struct {
	// Seq numbers the partition's conflicts. Millis is the partition clock at detection.
	Seq    uint64
	Millis int64
	Key    []byte
	// Lost and Won are the versions of the two writes.
	Lost, Won hlc.Version
	// Item is the losing item, or nil for a deletion.
	Item item.Encoded
	// Equal says that the winning write left the same item, as two equal increments do.
	Equal bool
	// Attributes names the attributes of Item whose values were lost. It is nil if the whole write was.
	Attributes []string
}

// A conflict is stored as:
//
//	keyspace u64 | 'k' | group u64 | number u64 → format u8, kind u8, Millis uvarint, Lost, Won, key, item
//
// From command.VersionAttributeMerge on, attributeConflictFormat has a uvarint count and the names of Attributes before the item.
const (
	conflictFormat          = 1
	attributeConflictFormat = 2
)

// What the losing write was.
const (
	lostItem = iota
	lostDeletion
	lostEqualItem // from command.VersionEqualConflicts on
)

func decodeConflict(number uint64, b []byte) (Conflict, error) {
	r := codec.Reader{Rest: b}
	format, kind := r.Byte(), r.Byte()
	c := Conflict{Seq: number, Millis: int64(r.Uvarint()), Lost: hlc.Read(&r), Won: hlc.Read(&r), Key: r.BytesOrNil()}
	if format == attributeConflictFormat {
		for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
			c.Attributes = append(c.Attributes, string(r.Bytes()))
		}
	}
	if c.Equal = kind == lostEqualItem; kind != lostDeletion {
		c.Item = r.Rest
	}
	if r.Failed() || format != conflictFormat && c.Attributes == nil || kind > lostEqualItem || kind == lostDeletion && len(r.Rest) > 0 {
		return Conflict{}, storage.Errorf(storage.Corrupt, "conflict record %d cannot be read", number)
	}
	return c, nil
}

// ConflictRetention returns how long a partition keeps conflicts, in milliseconds.
func ConflictRetention(m *layout.Meta) int64 {
	if m.Settings != nil && m.Settings.ConflictRetentionMillis != 0 {
		return m.Settings.ConflictRetentionMillis
	}
	return schema.ConflictRetention
}

// AppendConflict stores a conflict under the next sequence number, which it returns. It ignores c.Seq.
func (w *Writer) AppendConflict(b *engine.Batch, m *layout.Meta, c *Conflict) uint64 {
	if m.NextConflict == 0 {
		m.FirstConflict, m.NextConflict = 1, 1
	}
	kind := byte(lostItem)
	if c.Item == nil {
		kind = lostDeletion
	} else if c.Equal {
		kind = lostEqualItem
	}
	w.buf = binary.AppendUvarint(append(w.buf[:0], conflictFormat, kind), uint64(c.Millis))
	w.buf = codec.AppendBytes(c.Won.Append(c.Lost.Append(w.buf)), c.Key)
	if len(c.Attributes) > 0 {
		w.buf[0] = attributeConflictFormat
		w.buf = binary.AppendUvarint(w.buf, uint64(len(c.Attributes)))
		for _, name := range c.Attributes {
			w.buf = codec.AppendBytes(w.buf, name)
		}
	}
	b.Put(layout.ConflictKey(w.ks, w.group, m.NextConflict), w.buf, c.Item)
	w.conflicts.pending = append(w.conflicts.pending, recordInfo{millis: c.Millis})
	m.NextConflict++
	return m.NextConflict - 1
}

// DeleteConflicts deletes up to limit conflicts that are older than keep milliseconds or in excess
// of the partition's limit. From command.VersionConflictLimit on, it counts the latter in m.Dropped.
func (w *Writer) DeleteConflicts(b *engine.Batch, m *layout.Meta, now, keep int64, limit int) (deleted int, err error) {
	if now-m.Dropped.Millis > keep {
		m.Dropped = layout.DroppedConflicts{}
	}
	for ; deleted < limit && m.FirstConflict < m.NextConflict; deleted++ {
		info, err := w.conflictInfo(m, m.FirstConflict)
		expired := now-info.millis > keep
		if err != nil || !expired && m.NextConflict-m.FirstConflict <= conflictLimit(m) {
			return deleted, err
		}
		if !expired && m.ClusterVersion >= command.VersionConflictLimit {
			m.Dropped.Count++
			m.Dropped.Millis = max(m.Dropped.Millis, info.millis)
		}
		b.Delete(layout.ConflictKey(w.ks, w.group, m.FirstConflict))
		m.FirstConflict++
	}
	return deleted, nil
}

func (w *Writer) conflictInfo(m *layout.Meta, number uint64) (recordInfo, error) {
	return w.conflicts.get(number, m.NextConflict, func() (recordInfo, error) {
		record, _, err := w.engine.Find(layout.ConflictKey(w.ks, w.group, number))
		if err != nil {
			return recordInfo{}, err
		}
		c, err := decodeConflict(number, record)
		return recordInfo{millis: c.Millis}, err
	})
}

// Conflicts returns up to limit conflicts, and about maxBytes, starting at from. The next page
// starts at next.
func (j *Journal) Conflicts(m *layout.Meta, from uint64, limit, maxBytes int) (found []Conflict, next uint64, err error) {
	view := j.engine.View()
	defer view.Close()
	next = max(from, m.FirstConflict)
	it := view.Iterate(layout.ConflictKey(j.ks, j.group, next), layout.ConflictKey(j.ks, j.group, max(next, m.NextConflict)), false)
	defer it.Close()
	for size := 0; len(found) < limit && size < maxBytes && it.Next(); {
		value, err := it.Value()
		if err != nil {
			return nil, 0, err
		}
		c, err := decodeConflict(layout.Sequence(it.Key()), append([]byte(nil), value...))
		if err != nil {
			return nil, 0, err
		}
		found, next = append(found, c), c.Seq+1
		size += len(value)
	}
	if err := it.Err(); err != nil {
		return nil, 0, err
	}
	return found, next, nil
}

// ConflictsDue is EventsDue for conflicts.
func (j *Journal) ConflictsDue(m *layout.Meta, now int64) (bool, error) {
	if m.Dropped != (layout.DroppedConflicts{}) && now-m.Dropped.Millis > ConflictRetention(m) {
		return true, nil
	}
	if count := m.NextConflict - m.FirstConflict; count == 0 || count > conflictLimit(m) {
		return count > 0, nil
	}
	record, err := j.engine.Get(layout.ConflictKey(j.ks, j.group, m.FirstConflict))
	if err != nil {
		return false, err
	}
	c, err := decodeConflict(m.FirstConflict, record)
	return now-c.Millis > ConflictRetention(m), err
}
