package lsm

import (
	"io"
	"runtime/debug"
	"slices"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/ristretto/v2"

	"github.com/roundtabledb/roundtable/storage"
)

// filterChunk is how many bytes of a Bloom filter share a checksum.
const filterChunk = 256

// mappedTable checks parts of an SSTable in the memory that Badger reads. The index has only one
// checksum on disk, which is too slow to verify for each read, so it keeps one for each part.
type mappedTable struct {
	sstable
	id         uint64
	references *atomic.Int32
	file       io.ReaderAt
	// salvaged is set for a damaged SSTable that has left the tree, and lost if its index was never read.
	salvaged atomic.Bool
	lost     error
	scans    scanDetector
	// Badger reads a plain index in place, and keeps decrypted ones in a cache.
	plain   *fb.TableIndex
	indexes *ristretto.Cache[uint64, *fb.TableIndex]

	// entries has the checksum of each block's index entry.
	entries []uint32
	// encrypted has the checksum of each block as it is stored, once it has been decrypted and verified.
	encrypted []atomic.Uint32
	// filter has the checksums of the Bloom filter, whose last byte is its number of probes.
	filter     []uint32
	filterSize int
	probes     byte
}

func newMappedTable(of *table.Table, key []byte, indexes *ristretto.Cache[uint64, *fb.TableIndex]) *mappedTable {
	data := of.Data
	t := &mappedTable{id: of.ID(), references: references(of), file: of.Fd, indexes: indexes}
	t.sstable = sstable{path: of.Filename(), size: int64(len(data)), key: key, bytes: func(offset, n int64) ([]byte, error) {
		if offset < 0 || offset+n > t.size {
			return nil, storage.Damaged(t.path, errTruncated)
		}
		return data[offset:][:n], nil
	}}
	return t
}

// recoverDamage turns a panic into an error: a fault in a truncated file or on a bad sector, or an
// invalid offset in the index. faults is the previous setting of debug.SetPanicOnFault.
func (t *mappedTable) recoverDamage(faults bool, err *error) {
	debug.SetPanicOnFault(faults)
	if cause := recover(); cause != nil {
		*err = t.damaged("it cannot be read: %v", cause)
	}
}

// summarize verifies the index and computes the checksums of its parts.
func (t *mappedTable) summarize() (err error) {
	defer t.recoverDamage(debug.SetPanicOnFault(true), &err)
	b, err := t.readIndex()
	if err != nil {
		return err
	}
	index := fb.GetRootAsTableIndex(b, 0)
	t.entries = make([]uint32, index.OffsetsLength())
	if t.key == nil {
		t.plain = index
	} else {
		t.encrypted = make([]atomic.Uint32, len(t.entries))
	}
	var at fb.BlockOffset
	for i := range t.entries {
		index.Offsets(&at, i)
		t.entries[i] = entryChecksum(&at)
	}
	filter := index.BloomFilterBytes()
	t.filterSize, t.probes = len(filter), filter[len(filter)-1]
	for chunk := range slices.Chunk(filter, filterChunk) {
		t.filter = append(t.filter, crc(chunk))
	}
	return nil
}

func entryChecksum(at *fb.BlockOffset) uint32 {
	const odd1, odd2 = 0x9e3779b1, 0x85ebca6b // a change of any one field changes the sum
	return crc(at.KeyBytes()) + odd1*at.Offset() + odd2*at.Len()
}

// index returns the copy of the index that Badger uses. If there is none, it verifies what Badger
// is about to decrypt.
func (t *mappedTable) index() (*fb.TableIndex, error) {
	if t.lost != nil {
		return nil, t.lost
	}
	if t.plain != nil {
		return t.plain, nil
	}
	if index, ok := t.indexes.Get(t.id); ok {
		return index, nil
	}
	b, err := t.readIndex()
	if err != nil {
		return nil, err
	}
	return fb.GetRootAsTableIndex(b, 0), nil
}

// checkBlock verifies a block, its index entry and the next one. Those two entries prove the result
// of Badger's binary search, whatever the others hold.
func (t *mappedTable) checkBlock(n int, p *prefetcher) (err error) {
	defer t.recoverDamage(debug.SetPanicOnFault(true), &err)
	index, err := t.index()
	if err != nil {
		return err
	}
	var at fb.BlockOffset
	for i := min(n+1, len(t.entries)-1); i >= n; i-- {
		if !index.Offsets(&at, i) || entryChecksum(&at) != t.entries[i] {
			return t.damaged("checksum mismatch in the index")
		}
	}
	stored, err := t.bytes(int64(at.Offset()), int64(at.Len()))
	if err != nil {
		return err
	}
	if t.scans.note(n) {
		return t.checkStored(n, stored, &at) // a scan gains from the kernel's readahead
	}
	return p.read(t.file, int64(at.Offset()), len(stored), func() error { return t.checkStored(n, stored, &at) })
}

func (t *mappedTable) checkStored(n int, stored []byte, at *fb.BlockOffset) (err error) {
	if t.key == nil {
		_, err = t.openBlock(stored, at)
		return err
	}
	if sum := crc(stored); sum == 0 || sum != t.encrypted[n].Load() {
		if _, err = t.openBlock(stored, at); err == nil {
			t.encrypted[n].Store(sum)
		}
	}
	return err
}

// checkFilter verifies the root of the index, and the bit with which the Bloom filter excludes a key.
// It repeats the probes of y.Filter. A bit that is wrongly set only costs a lookup.
func (t *mappedTable) checkFilter(hash uint32) (mayContain bool, err error) {
	defer t.recoverDamage(debug.SetPanicOnFault(true), &err)
	index, err := t.index()
	if err != nil {
		return false, err
	}
	filter := index.BloomFilterBytes()
	if index.OffsetsLength() != len(t.entries) || len(filter) != t.filterSize || filter[len(filter)-1] != t.probes {
		return false, t.damaged("checksum mismatch in the index")
	}
	bits, step := uint32(8*(len(filter)-1)), hash>>17|hash<<15
	for range t.probes {
		if bit := hash % bits; filter[bit/8]&(1<<(bit%8)) == 0 {
			n := int(bit / 8 / filterChunk)
			if crc(filter[n*filterChunk:min((n+1)*filterChunk, len(filter))]) != t.filter[n] {
				return false, t.damaged("checksum mismatch in the Bloom filter")
			}
			return false, nil
		}
		hash += step
	}
	return true, nil
}
