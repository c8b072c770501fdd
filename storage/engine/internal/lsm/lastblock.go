package lsm

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	flatbuffers "github.com/google/flatbuffers/go"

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
	if last := lastBlock(index); isIntact(blocks[last.Offset():], last, key.GetData()) { // only the page cache was damaged
		return s.rewrite(path, blocks, index.Table().Bytes, key.GetData(), sync)
	}
	b := newBuilderWithKey(&opts, key, int64(len(bound)), nil)
	defer b.Close()
	b.addEntry(Entry{Key: bound, Version: sentinelVersion, meta: deletion})
	built := b.finish(nil)
	single := sstable{size: int64(len(built)), bytes: func(offset, n int64) ([]byte, error) { return built[offset : offset+n], nil }}
	length, _, _, err := single.readFooter()
	if err != nil {
		return false, err
	}
	extended := extendIndex(index, y.KeyWithTs(bound, sentinelVersion), uint32(len(blocks)), uint32(length))
	return s.rewrite(path, append(blocks, built[:length]...), extended, key.GetData(), sync)
}

func (s Store) rewrite(path string, blocks, index, key []byte, sync SyncFunc) (done bool, err error) {
	file, err := appendIndex(blocks, index, key)
	if err == nil {
		err = s.replace(path, file, sync)
	}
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

func isIntact(block []byte, at *fb.BlockOffset, key []byte) bool {
	_, err := (&sstable{key: key}).openBlock(block, at)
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
func extendIndex(index *fb.TableIndex, key []byte, offset, length uint32) []byte {
	b := flatbuffers.NewBuilder(0)
	var entries []flatbuffers.UOffsetT
	add := func(key []byte, offset, length uint32) {
		stored := b.CreateByteVector(key)
		fb.BlockOffsetStart(b)
		fb.BlockOffsetAddKey(b, stored)
		fb.BlockOffsetAddOffset(b, offset)
		fb.BlockOffsetAddLen(b, length)
		entries = append(entries, fb.BlockOffsetEnd(b))
	}
	for i := range index.OffsetsLength() {
		var at fb.BlockOffset
		index.Offsets(&at, i)
		add(at.KeyBytes(), at.Offset(), at.Len())
	}
	add(key, offset, length)
	fb.TableIndexStartOffsetsVector(b, len(entries))
	for _, entry := range slices.Backward(entries) {
		b.PrependUOffsetT(entry)
	}
	offsets, filter := b.EndVector(len(entries)), b.CreateByteVector(index.BloomFilterBytes())
	fb.TableIndexStart(b)
	fb.TableIndexAddOffsets(b, offsets)
	fb.TableIndexAddBloomFilter(b, filter)
	fb.TableIndexAddMaxVersion(b, index.MaxVersion())
	fb.TableIndexAddUncompressedSize(b, index.UncompressedSize()+length)
	fb.TableIndexAddKeyCount(b, index.KeyCount()+1)
	fb.TableIndexAddOnDiskSize(b, index.OnDiskSize()+length)
	fb.TableIndexAddStaleDataSize(b, index.StaleDataSize())
	b.Finish(fb.TableIndexEnd(b))
	return b.FinishedBytes()
}

// appendIndex completes the file of an SSTable. key is nil without encryption.
func appendIndex(blocks, index, key []byte) ([]byte, error) {
	if key != nil {
		iv, err := y.GenerateIV()
		if err != nil {
			return nil, err
		}
		if index, err = y.XORBlockAllocate(index, key, iv); err != nil {
			return nil, err
		}
		index = append(index, iv...)
	}
	sum := binary.AppendUvarint([]byte{checksumField}, uint64(crc(index)))
	return slices.Concat(blocks, index, y.U32ToBytes(uint32(len(index))), sum, y.U32ToBytes(uint32(len(sum)))), nil
}
