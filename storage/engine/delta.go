package engine

import (
	"encoding/binary"
	"iter"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/storage/engine/valuelog"
)

// delta is what was committed since the state in Badger. The newest write of a key hides what Badger has of it.
//
// A commit has two steps. Staging copies its writes and adds its keys, beside other commits and without any
// visible effect. Publishing, under the engine's lock, numbers the commit and links each write to its key.
// Readers take no part in that lock: they pass over the writes of commits that are later than theirs.
//
// Keys and writes are in arenas, so a delta has only a few pointers for the garbage collector to follow.
type delta struct {
	keys   keySet
	writes arena
	// commits counts the published commits.
	commits atomic.Uint64
	// written counts the keys with a published write, and bytes is the memory of those and of all their writes.
	// Both change only under the engine's lock, and not once the delta is frozen.
	written int
	bytes   int64
}

// deltas is the engine's current deltas. It is replaced as a whole.
type deltas struct {
	active *delta
	frozen *delta // nil while nothing is to be flushed
}

// writeRecord is a write in a delta. It does not change once it is published.
//
//	commit u64 | address of the key's previous write | size u32 | kind u8 | value
//
// size is the length of the value, or for opRemove that of the deleted value.
type writeRecord []byte

const (
	previousOffset, sizeOffset, kindOffset, valueOffset = 8, 16, 20, 21
)

func (r writeRecord) commit() uint64    { return binary.LittleEndian.Uint64(r) }
func (r writeRecord) previous() address { return binary.LittleEndian.Uint64(r[previousOffset:]) }
func (r writeRecord) size() int         { return int(binary.LittleEndian.Uint32(r[sizeOffset:])) }
func (r writeRecord) kind() opKind      { return opKind(r[kindOffset]) }

// write is a key's new value, or its deletion. If it comes from a delta, it shares the memory of other writes.
type write struct {
	key     string
	value   []byte
	deleted bool
	// encoding is set if a sweep copies the value as the value log has it.
	encoding valuelog.Encoding
}

// result is what the write left, which is not nil, or ErrNotFound.
func (w *write) result() ([]byte, error) {
	if w.deleted {
		return nil, ErrNotFound
	}
	return w.value, nil
}

// newDelta returns a delta whose maps need not grow until it has so many keys.
func newDelta(keys int) *delta {
	d := new(delta)
	d.keys.init(keys)
	return d
}

type stagedWrite struct {
	slot   slot
	record writeRecord
	at     address
}

// stage copies the writes of batches into the delta, and appends them to dst.
func (d *delta) stage(dst []stagedWrite, batches []*Batch) []stagedWrite {
	for _, b := range batches {
		for _, op := range b.ops {
			at, r := d.writes.allocate(valueOffset + len(b.value(op)))
			size := copy(r[valueOffset:], b.value(op))
			if op.kind == opRemove {
				size = int(op.removed)
			}
			binary.LittleEndian.PutUint32(r[sizeOffset:], uint32(size))
			r[kindOffset] = byte(op.kind)
			dst = append(dst, stagedWrite{d.keys.add(b.key(op)), r, at})
		}
	}
	return dst
}

// publish makes writes that were staged in this delta visible, all at once. It needs the engine's lock.
func (d *delta) publish(writes []stagedWrite) {
	commit := d.commits.Load() + 1
	for _, w := range writes {
		previous := w.slot.newest().Load()
		if previous == 0 {
			d.written++
			d.bytes += arenaBytes(w.slot.keyEnd()) + slotOverhead
		}
		d.bytes += arenaBytes(len(w.record))
		binary.LittleEndian.PutUint64(w.record, commit)
		binary.LittleEndian.PutUint64(w.record[previousOffset:], previous)
		w.slot.newest().Store(w.at)
	}
	d.commits.Store(commit)
}

// first returns the oldest write of a slot that has one.
func (d *delta) first(s slot) writeRecord {
	r := writeRecord(d.writes.at(s.newest().Load()))
	for r.previous() != 0 {
		r = d.writes.at(r.previous())
	}
	return r
}

// layer is a delta as it was after some commits. The zero layer is empty.
type layer struct {
	delta   *delta
	commits uint64
}

// layer returns the delta, which may be nil, as it is now. It keeps all of the delta in memory, later writes too.
func (d *delta) layer() layer {
	if d == nil || d.commits.Load() == 0 {
		return layer{}
	}
	return layer{d, d.commits.Load()}
}

// find returns the layer's newest write of a key.
func (l layer) find(key []byte) (w write, ok bool) {
	if l.commits == 0 {
		return w, false
	}
	if s := l.delta.keys.find(key); s != nil {
		return l.at(s)
	}
	return w, false
}

// at returns the layer's newest write of a slot. There is none if a later commit has added the slot.
func (l layer) at(s slot) (w write, ok bool) {
	r := writeRecord(l.delta.writes.at(s.newest().Load()))
	for r != nil && r.commit() > l.commits {
		r = l.delta.writes.at(r.previous())
	}
	if r == nil {
		return w, false
	}
	if w = (write{key: asString(s.key()), deleted: r.kind().deletes()}); !w.deleted {
		end := valueOffset + r.size()
		w.value = r[valueOffset:end:end]
	}
	return w, true
}

// all returns the slots and their newest writes, in key order.
func (l layer) all() iter.Seq2[slot, write] {
	if l.commits == 0 {
		return l.from(nil)
	}
	return l.from(l.delta.keys.after(l.delta.keys.slot(l.delta.keys.head)))
}

// from is all, beginning at a slot.
func (l layer) from(start slot) iter.Seq2[slot, write] {
	return func(yield func(slot, write) bool) {
		for s := start; s != nil; s = l.delta.keys.after(s) {
			if w, ok := l.at(s); ok && !yield(s, w) {
				return
			}
		}
	}
}
