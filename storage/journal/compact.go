package journal

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/item"
)

// A compact stream record is one engine value. Most writes change a small part of an item, so the
// old image is stored as its difference from the new one. The size in the head is followed by:
//
//	key     uvarint length, bytes
//	prefix  uvarint: the old image starts with this many bytes of the new one
//	suffix  uvarint: and ends with this many
//	middle  uvarint length, bytes: the rest of the old image
//	new     the new image
//
// An empty image is an absent one.

// maxCompactBytes bounds what trimming reads to learn the age of a record. It is a rule of apply.
const maxCompactBytes = 8 << 10

// appendCompact appends the fields from key to middle. It appends nothing if e is too large.
func appendCompact(dst []byte, e *Event) (_ []byte, ok bool) {
	available := maxCompactBytes - len(e.Key) - len(e.New)
	if available < 0 {
		return dst, false
	}
	prefix := commonPrefix(e.Old, e.New)
	suffix := commonSuffix(e.Old[prefix:], e.New[prefix:])
	middle := e.Old[prefix : len(e.Old)-suffix]
	if len(middle) > available {
		return dst, false
	}
	dst = codec.AppendUvarints(codec.AppendBytes(dst, e.Key), uint64(prefix), uint64(suffix))
	return codec.AppendBytes(dst, middle), true
}

// readCompactImages reads the fields that follow the key. The images share no memory with r.
func readCompactImages(r *codec.Reader) (before, after item.Encoded) {
	prefix, suffix, middle := r.Uvarint(), r.Uvarint(), r.Bytes()
	size := uint64(len(r.Rest))
	if prefix > size || suffix > size-prefix {
		r.Fail("the old image refers to bytes outside the new one")
		return nil, nil
	}
	if size > 0 {
		after = bytes.Clone(r.Rest)
	}
	return slices.Concat(r.Rest[:prefix], middle, r.Rest[size-suffix:]), after
}

func commonPrefix(a, b []byte) (n int) {
	limit := min(len(a), len(b))
	for n+8 <= limit && binary.NativeEndian.Uint64(a[n:]) == binary.NativeEndian.Uint64(b[n:]) {
		n += 8
	}
	for n < limit && a[n] == b[n] {
		n++
	}
	return n
}

func commonSuffix(a, b []byte) (n int) {
	limit := min(len(a), len(b))
	for n+8 <= limit && binary.NativeEndian.Uint64(a[len(a)-n-8:]) == binary.NativeEndian.Uint64(b[len(b)-n-8:]) {
		n += 8
	}
	for n < limit && a[len(a)-n-1] == b[len(b)-n-1] {
		n++
	}
	return n
}
