package lsm

import (
	"bytes"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/roundtabledb/roundtable/storage/limits"
)

// Badger reads an SSTable's last block for its largest key, and cannot open it otherwise. So a damaged last
// block gets a successor with one sentinel key. It can then be located and discarded like any other.

// sentinelVersion is below that of every write.
const sentinelVersion = 0

// AppendSentinel makes an SSTable of a locked store open although its last block is damaged. The damage
// stays. No key of the store is above largest.
func (s Store) AppendSentinel(r Report, path string, largest []byte, opts badger.Options, sync SyncFunc) (done bool, err error) {
	id, _ := table.ParseFileID(path)
	if _, listed := r.manifest[id]; !listed {
		return false, nil
	}
	index, blocks, err := s.readTable(r, id, true)
	if err != nil || index.MaxVersion() > s.Durable { // the rollback to the checkpoint must read all of it
		return false, err
	}
	bound, err := s.upperBound(r, id, firstKey(index), largest)
	if err != nil {
		return false, err
	}
	key, err := r.keys.DataKey(r.manifest[id].KeyID)
	if err != nil {
		return false, err
	}
	t := sstable{key: key.GetData(), codec: r.manifest.codec(id)}
	if t.isIntact(blocks[lastBlock(index).Offset():]) { // only the page cache was damaged
		return s.rewrite(path, blocks, index.Table().Bytes, key.GetData(), sync)
	}
	b := newBuilderWithKey(&opts, key, format{t.codec, opts.BlockSize}, int64(len(bound)))
	defer b.Close()
	b.addEntry(Entry{Key: bound, Version: sentinelVersion, meta: deletion})
	b.endBlock()
	extended := extendIndex(index, indexEntry{first: y.KeyWithTs(bound, sentinelVersion), offset: uint32(len(blocks)), length: uint32(len(b.buf))}, b.index.plainBytes)
	return s.rewrite(path, append(blocks, b.buf...), extended, key.GetData(), sync)
}

func (s Store) rewrite(path string, blocks, index, key []byte, sync SyncFunc) (done bool, err error) {
	err = s.replace(path, appendIndex(blocks, index, newCipher(key)), sync)
	return err == nil, err
}

// readTable returns the verified index of an SSTable, and optionally its unverified blocks from the disk.
func (s Store) readTable(r Report, id uint64, withBlocks bool) (_ *fb.TableIndex, blocks []byte, _ error) {
	path := table.NewFilename(id, s.Dir)
	f, err := openFile(path, nil, withBlocks)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	t := sstable{path: path, size: f.Size, key: dataKey(r.keys, r.manifest[id].KeyID), bytes: f.Bytes}
	plain, err := t.readIndex()
	if err != nil {
		return nil, nil, err
	}
	index := fb.GetRootAsTableIndex(bytes.Clone(plain), 0)
	if withBlocks {
		last := lastBlock(index)
		blocks, err = f.Bytes(0, int64(last.Offset())+int64(last.Len()))
	}
	return index, bytes.Clone(blocks), err
}

func lastBlock(index *fb.TableIndex) *fb.BlockOffset {
	var at fb.BlockOffset
	index.Offsets(&at, index.OffsetsLength()-1)
	return &at
}

func (t *sstable) isIntact(block []byte) bool {
	_, err := t.verifyBlock(new([]byte), t.decrypt(block), 0)
	return err == nil
}

func firstKey(index *fb.TableIndex) []byte {
	var at fb.BlockOffset
	index.Offsets(&at, 0)
	return y.ParseKey(at.KeyBytes())
}

// upperBound returns the largest key that an SSTable can have without overlapping the next of its level.
func (s Store) upperBound(r Report, id uint64, first, largest []byte) ([]byte, error) {
	level, bound := r.manifest[id].Level, largest
	for other, listed := range r.manifest {
		if level == 0 || listed.Level != level {
			continue
		}
		index, _, err := s.readTable(r, other, false)
		if err != nil {
			return nil, err
		}
		if next := firstKey(index); bytes.Compare(first, next) < 0 && bytes.Compare(next, bound) <= 0 {
			bound = predecessor(next)
		}
	}
	return bound, nil
}

// predecessor returns the largest valid key below another.
func predecessor(key []byte) []byte {
	last := len(key) - 1
	if key[last] == 0 {
		return key[:last]
	}
	return slices.Concat(key[:last], []byte{key[last] - 1}, bytes.Repeat([]byte{0xff}, max(0, limits.MaxEngineKeyBytes-len(key))))
}

// extendIndex adds a block of one key to an index. The Bloom filter stays, because it covers the lost keys.
func extendIndex(index *fb.TableIndex, last indexEntry, plainBytes uint32) []byte {
	b := newIndexBuilder()
	b.keys, b.newest = index.KeyCount()+1, index.MaxVersion()
	b.plainBytes, b.deletionBytes = index.UncompressedSize()+plainBytes, index.StaleDataSize()
	for i := range index.OffsetsLength() {
		var at fb.BlockOffset
		index.Offsets(&at, i)
		b.add(indexEntry{first: at.KeyBytes(), offset: at.Offset(), length: at.Len()})
	}
	b.add(last)
	return b.finish(index.BloomFilterBytes())
}
