package lsm

import (
	"encoding/binary"

	"github.com/dgraph-io/badger/v4/y"
)

// deletion is Badger's flag for a version without a value.
const deletion = 1 << 0

// Entry is one version of a key. Its slices are valid only until its source moves on.
type Entry struct {
	Key, Value []byte
	Version    uint64
	UserMeta   byte
	meta       byte
}

func newEntry(versioned []byte, v y.ValueStruct) Entry {
	return Entry{Key: y.ParseKey(versioned), Version: y.ParseTs(versioned), Value: v.Value, UserMeta: v.UserMeta, meta: v.Meta}
}

// Deleted reports whether the version is a deletion.
func (e *Entry) Deleted() bool { return e.meta&deletion != 0 }

// block is a verified block. An entry is two native u16, the lengths of the prefix that its key shares
// with the block's first key and of the rest, then that rest and the value.
type block struct{ entries, offsets []byte }

// parseBlock takes a decrypted block without its checksum.
func parseBlock(b []byte) block {
	end := len(b) - 4
	start := end - 4*int(binary.BigEndian.Uint32(b[end:]))
	return block{b[:start], b[start:end]}
}

func (b block) len() int { return len(b.offsets) / 4 }

// entry returns the versioned key of an entry, in buf's memory if it fits, and its encoded value.
func (b block) entry(i int, buf []byte) (key, value []byte) {
	e := b.entries
	if i+1 < b.len() {
		e = e[:binary.NativeEndian.Uint32(b.offsets[4*(i+1):])]
	}
	e = e[binary.NativeEndian.Uint32(b.offsets[4*i:]):]
	shared, own := int(binary.NativeEndian.Uint16(e)), int(binary.NativeEndian.Uint16(e[2:]))
	return append(append(buf[:0], b.entries[4:4+shared]...), e[4:4+own]...), e[4+own:]
}

func decodeValue(encoded []byte) (v y.ValueStruct) {
	v.Decode(encoded)
	return v
}

func visitBlock(verified []byte, visit func(Entry)) {
	b := parseBlock(verified)
	var key, value []byte
	for i := range b.len() {
		key, value = b.entry(i, key)
		visit(newEntry(key, decodeValue(value)))
	}
}

// sharedPrefix returns the length of the common prefix.
func sharedPrefix(a, b []byte) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}
