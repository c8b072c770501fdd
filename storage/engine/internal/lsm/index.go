package lsm

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/y"
	flatbuffers "github.com/google/flatbuffers/go"
)

const (
	// indexPage is how many bytes of an index share a checksum. The file has only one for all of it.
	indexPage = 512
	// The sparse index has sparseKeyBytes of the first key of every sparseStep-th block.
	sparseStep, sparseKeyBytes = 32, 24
	// Where the FlatBuffers schema of an index has its two vectors.
	offsetsField, filterField = 4, 6
)

var errIndexChecksum = errors.New("checksum mismatch in the index")

// mappedIndex searches an SSTable's index and Bloom filter where they are mapped. It decrypts and verifies
// only the bytes that it needs, so there is no cache to outgrow.
type mappedIndex struct {
	stored []byte
	cipher cipher.Block // nil without encryption
	iv     []byte
	// pages has the checksums of stored.
	pages []uint32

	// offsets is the position of a vector that points to the entry of each block.
	offsets, blocks int
	// filter is the position of the Bloom filter.
	filter     int
	filterBits uint32
	probes     byte

	// The keys of the sparse index omit prefix, which all keys of the SSTable share.
	prefix []byte
	sparse [][sparseKeyBytes]byte
}

// indexEntry locates a block. first is its first key, with the version.
type indexEntry struct {
	first          []byte
	offset, length uint32
}

// indexBuffer is the memory of one search at a time. Each read invalidates the result of the previous one.
type indexBuffer struct {
	stream keyStream
	bytes  []byte
}

// newMappedIndex reads a whole index once. sum is its checksum, and keys the range of the SSTable.
func newMappedIndex(stored []byte, sum uint32, key cipher.Block, keys KeyRange) (*mappedIndex, error) {
	plain := bytes.Clone(stored) // the mapping could change after it has been verified
	if len(plain) <= aes.BlockSize || crc(plain) != sum {
		return nil, errIndexChecksum
	}
	x := &mappedIndex{stored: stored, cipher: key, prefix: keys.First[:sharedPrefix(keys.First, keys.Last)]}
	x.pages = make([]uint32, 0, len(plain)/indexPage+1)
	for page := range slices.Chunk(plain, indexPage) {
		x.pages = append(x.pages, crc(page))
	}
	if key != nil {
		end := len(plain) - aes.BlockSize
		plain, x.iv = plain[:end], bytes.Clone(plain[end:])
		cipher.NewCTR(key, x.iv).XORKeyStream(plain, plain)
	}
	index := fb.GetRootAsTableIndex(plain, 0)
	root, filter := index.Table(), index.BloomFilterBytes()
	x.offsets, x.blocks = vectorOf(root, offsetsField), index.OffsetsLength()
	x.filter, x.filterBits, x.probes = vectorOf(root, filterField), uint32(8*(len(filter)-1)), filter[len(filter)-1]
	return x, x.buildSparse(index)
}

func vectorOf(t flatbuffers.Table, field flatbuffers.VOffsetT) int {
	return int(t.Vector(flatbuffers.UOffsetT(t.Offset(field))))
}

// buildSparse also checks that entry, which assumes a layout, agrees with FlatBuffers.
func (x *mappedIndex) buildSparse(index *fb.TableIndex) error {
	x.sparse = make([][sparseKeyBytes]byte, 0, x.blocks/sparseStep+1)
	plain := mappedIndex{stored: index.Table().Bytes, offsets: x.offsets}
	var buf indexBuffer
	var want fb.BlockOffset
	for n := range x.blocks {
		index.Offsets(&want, n)
		e, ok := plain.entry(&buf, n, false)
		if !ok || e.offset != want.Offset() || e.length != want.Len() || !bytes.Equal(e.first, want.KeyBytes()) {
			return fmt.Errorf("entry %d of the index has an unknown layout", n)
		}
		if n%sparseStep == 0 {
			x.sparse = append(x.sparse, x.abbreviate(e.first))
		}
	}
	return nil
}

// abbreviate takes a versioned key with the prefix. A greater key never has a smaller abbreviation.
func (x *mappedIndex) abbreviate(key []byte) (short [sparseKeyBytes]byte) {
	copy(short[:], y.ParseKey(key)[len(x.prefix):])
	return short
}

// read returns a decrypted copy of n bytes, or nil if they are damaged or do not exist.
func (x *mappedIndex) read(buf *indexBuffer, at, n int, verify bool) []byte {
	if at < 0 || n <= 0 || n > len(x.stored)-at {
		return nil
	}
	buf.bytes = append(buf.bytes[:0], x.stored[at:at+n]...)
	if verify && !x.intact(at, n) {
		return nil
	}
	if x.cipher != nil {
		buf.stream.xor(x.cipher, x.iv, at, buf.bytes, buf.bytes)
	}
	return buf.bytes
}

func (x *mappedIndex) intact(at, n int) bool {
	for page := at / indexPage; page*indexPage < at+n; page++ {
		if crc(x.stored[page*indexPage:min((page+1)*indexPage, len(x.stored))]) != x.pages[page] {
			return false
		}
	}
	return true
}

// entry returns the entry of block n. It consists of little-endian u32 and the key:
//
//	pointer to the field table | length | offset, unless it is 0 | pointer to the key | length of the key | key
func (x *mappedIndex) entry(buf *indexBuffer, n int, verify bool) (e indexEntry, ok bool) {
	at := x.offsets + 4*n
	b := x.read(buf, at, 4, verify)
	if b == nil {
		return e, false
	}
	at += int(binary.LittleEndian.Uint32(b)) + 4
	size := 12 + 4*min(n, 1)
	if b = x.read(buf, at, size, verify); b == nil {
		return e, false
	}
	if e.length = binary.LittleEndian.Uint32(b); n > 0 {
		e.offset = binary.LittleEndian.Uint32(b[4:])
	}
	e.first = x.read(buf, at+size, int(binary.LittleEndian.Uint32(b[size-4:])), verify)
	return e, len(e.first) > 8
}

// search returns the last block that begins at or before a versioned key, or -1.
func (x *mappedIndex) search(buf *indexBuffer, key []byte) (int, error) {
	lo, hi := x.narrow(key)
	after := lo + sort.Search(hi-lo, func(i int) bool {
		e, ok := x.entry(buf, lo+i, false)
		return !ok || y.CompareKeys(e.first, key) > 0
	})
	// The two entries around the key prove the result, whatever the others hold.
	for n := max(after-1, 0); n <= min(after, x.blocks-1); n++ {
		if e, ok := x.entry(buf, n, true); !ok || (y.CompareKeys(e.first, key) > 0) != (n == after) {
			return 0, errIndexChecksum
		}
	}
	return after - 1, nil
}

// narrow returns bounds for the first block that begins after a versioned key.
func (x *mappedIndex) narrow(key []byte) (lo, hi int) {
	if !bytes.HasPrefix(y.ParseKey(key), x.prefix) {
		return 0, x.blocks
	}
	short := x.abbreviate(key)
	lo = sort.Search(len(x.sparse), func(i int) bool { return bytes.Compare(x.sparse[i][:], short[:]) >= 0 })
	hi = lo + sort.Search(len(x.sparse)-lo, func(i int) bool { return x.sparse[lo+i] != short })
	return max((lo-1)*sparseStep+1, 0), min(hi*sparseStep, x.blocks)
}

// mayContain repeats the probes of y.Filter. It verifies only the bit that excludes a key, because one
// that is wrongly set costs no more than a lookup.
func (x *mappedIndex) mayContain(buf *indexBuffer, hash uint32) (bool, error) {
	step := hash>>17 | hash<<15
	for range x.probes {
		bit := hash % x.filterBits
		if at := x.filter + int(bit/8); x.read(buf, at, 1, false)[0]&(1<<(bit%8)) == 0 {
			if !x.intact(at, 1) {
				return false, errors.New("checksum mismatch in the Bloom filter")
			}
			return false, nil
		}
		hash += step
	}
	return true, nil
}
