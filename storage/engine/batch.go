package engine

import "github.com/roundtabledb/roundtable/storage"

// Batch collects writes for one Commit. A later write of a key replaces an
// earlier one. The zero Batch is empty and ready; it is not safe for concurrent
// use. It copies what it is given, and keeps its memory over Reset.
type Batch struct {
	ops []operation
	buf []byte
	err error
}

// operation is where a write's key and value lie in the buffer. Offsets, not
// slices: the buffer moves when it grows.
type operation struct {
	start, split, end int
	kind              opKind
	// removed is the size that Remove was given.
	removed uint32
}

// opKind is the method of Batch that has made a write.
type opKind uint8

const (
	opPut opKind = iota
	opInsert
	opDelete
	opRemove
)

func (k opKind) deletes() bool { return k >= opDelete }

// Put sets key to the concatenation of parts. It returns the number of the
// write, for Value.
func (b *Batch) Put(key []byte, parts ...[]byte) int {
	op := b.begin(key)
	for _, p := range parts {
		b.buf = append(b.buf, p...)
	}
	op.end = len(b.buf)
	if op.end-op.split > MaxValueSize && b.err == nil {
		b.err = storage.Errorf(storage.Internal, "engine: a value of %d bytes is too long", op.end-op.split)
	}
	b.ops = append(b.ops, op)
	return len(b.ops) - 1
}

// Insert is Put for a key that does not exist. If the key is deleted before the next flush, it then costs
// no lookup.
//
// The caller must be certain. If the key does exist, such a deletion may bring its earlier value back.
func (b *Batch) Insert(key []byte, parts ...[]byte) int {
	n := b.Put(key, parts...)
	b.ops[n].kind = opInsert
	return n
}

// Remove is Delete for a key that exists, with a value of about size bytes. It saves the flush a lookup.
// A mistake costs only some space, or frees it later.
func (b *Batch) Remove(key []byte, size int) int {
	n := b.Delete(key)
	b.ops[n].kind, b.ops[n].removed = opRemove, uint32(min(max(size, 0), MaxValueSize))
	return n
}

// Delete removes key. It returns the number of the write.
func (b *Batch) Delete(key []byte) int {
	op := b.begin(key)
	op.kind = opDelete
	b.ops = append(b.ops, op)
	return len(b.ops) - 1
}

func (b *Batch) begin(key []byte) operation {
	if (len(key) == 0 || len(key) > MaxKeySize || key[0] == reserved) && b.err == nil {
		b.err = storage.Errorf(storage.Internal, "engine: key %.20x of %d bytes is not allowed", key, len(key))
	}
	start := len(b.buf)
	b.buf = append(b.buf, key...)
	return operation{start: start, split: len(b.buf), end: len(b.buf)}
}

// Key is the key of write n. The slice is valid until Reset.
func (b *Batch) Key(n int) []byte { return b.key(b.ops[n]) }

// Value is the value of write n, and false if it deletes. The slice is valid until Reset:
// later writes leave it as it is.
func (b *Batch) Value(n int) ([]byte, bool) {
	op := b.ops[n]
	return b.value(op), !op.kind.deletes()
}

func (b *Batch) key(op operation) []byte   { return b.buf[op.start:op.split:op.split] }
func (b *Batch) value(op operation) []byte { return b.buf[op.split:op.end:op.end] }

// Len is the number of writes.
func (b *Batch) Len() int { return len(b.ops) }

// Bytes is the size of all keys and values.
func (b *Batch) Bytes() int { return len(b.buf) }

// maxKept is how much memory a Batch keeps over Reset.
const maxKept = 4 << 20

// Reset empties the batch.
func (b *Batch) Reset() {
	if cap(b.buf) > maxKept {
		b.buf = nil
	}
	b.ops, b.buf, b.err = b.ops[:0], b.buf[:0], nil
}
