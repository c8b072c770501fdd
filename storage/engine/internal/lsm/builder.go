package lsm

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
	flatbuffers "github.com/google/flatbuffers/go"
)

// TableBuilder builds an SSTable of ascending keys. It must be closed.
//
// It writes the format of Badger's builder. That one needs three to five times the SSTable's size in memory,
// and cannot write a part early.
type TableBuilder struct {
	format
	opts    *badger.Options
	dataKey *pb.DataKey
	cipher  cipher.Block
	// version is that of the keys of Set and Delete.
	version uint64
	key     []byte

	// buf has the finished blocks that follow the spilled bytes, which are in file.
	buf     []byte
	spilled int
	file    *newFile
	// The open block's entries, its first key, and the encoded offsets of its entries.
	entries, first, offsets []byte

	index  indexBuilder
	hashes []uint32
	// pooled says that Close returns the builder's memory to builderPool.
	pooled bool
}

// ErrKeyRegistry says that a new encryption key could not be stored. The store must be reopened.
var ErrKeyRegistry = errors.New("write the key registry")

// newBuilder begins an SSTable, with memory for about size bytes.
func newBuilder(o *badger.Options, keys *badger.KeyRegistry, f format, size int64) (*TableBuilder, error) {
	key, err := keys.LatestDataKey()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrKeyRegistry, err)
	}
	return newBuilderWithKey(o, key, f, size), nil
}

func newBuilderWithKey(o *badger.Options, key *pb.DataKey, f format, size int64) *TableBuilder {
	return &TableBuilder{format: f, opts: o, dataKey: key, cipher: newCipher(key.GetData()), buf: make([]byte, 0, size+size/16), index: newIndexBuilder()}
}

// builderMemory is the buffers of a TableBuilder that spills. They would be a quarter of all that a busy node allocates.
type builderMemory struct {
	buf    []byte
	hashes []uint32
	index  indexBuilder
}

var builderPool sync.Pool

// maxPooledBytes leaves room for the index behind the last blocks.
const maxPooledBytes = 4 * spillBytes

// newSpillingBuilder begins an SSTable whose blocks go to its file as it grows. size is about that of the SSTable.
func (t *Tree) newSpillingBuilder(f format, size int64) (*TableBuilder, error) {
	b, err := newBuilder(&t.badger, t.keys, f, 0)
	if err != nil {
		return nil, err
	}
	if m, ok := builderPool.Get().(*builderMemory); ok {
		m.index.buffer.Reset()
		b.buf, b.hashes, b.index = m.buf[:0], m.hashes[:0], indexBuilder{buffer: m.index.buffer, entries: m.index.entries[:0]}
	}
	b.buf, b.pooled = slices.Grow(b.buf, int(min(size, spillBytes)*9/8)), true
	return b, nil
}

// NewTable begins an SSTable for AddToLevel0, whose keys have one version, and take about size bytes with their values.
// The caller must Spill it whenever that is due.
func (t *Tree) NewTable(version uint64, size int) (*TableBuilder, error) {
	return t.newTable(t.format(Ordinary), version, size)
}

func (t *Tree) newTable(f format, version uint64, size int) (*TableBuilder, error) {
	b, err := t.newSpillingBuilder(f, int64(size))
	if err == nil {
		b.version = version
	}
	return b, err
}

// Set adds a value.
func (b *TableBuilder) Set(key string, value []byte, userMeta byte) {
	b.add(b.versioned(key), y.ValueStruct{Value: value, UserMeta: userMeta})
}

// Delete adds a deletion.
func (b *TableBuilder) Delete(key string) { b.add(b.versioned(key), y.ValueStruct{Meta: deletion}) }

// versioned is y.KeyWithTs without its allocation.
func (b *TableBuilder) versioned(key string) []byte {
	b.key = binary.BigEndian.AppendUint64(append(b.key[:0], key...), math.MaxUint64-b.version)
	return b.key
}

func (b *TableBuilder) addEntry(e Entry) {
	b.add(y.KeyWithTs(e.Key, e.Version), y.ValueStruct{Value: e.Value, Meta: e.meta, UserMeta: e.UserMeta})
}

func (b *TableBuilder) add(key []byte, v y.ValueStruct) {
	full := len(b.offsets) > 0 && !b.fits(len(key)+int(v.EncodedSize()))
	if full {
		b.endBlock()
	}
	if v.Meta&deletion != 0 {
		if b.index.deletionBytes += uint32(len(key) + entryOverhead); full {
			b.index.deletionBytes += uint32(len(key) + entryOverhead) // it is in the index too
		}
	}
	b.index.keys, b.index.newest = b.index.keys+1, max(b.index.newest, y.ParseTs(key))
	b.hashes = append(b.hashes, y.Hash(y.ParseKey(key)))

	shared := sharedPrefix(key, b.first)
	if len(b.offsets) == 0 {
		b.first = append(b.first, key...)
	}
	b.offsets = binary.NativeEndian.AppendUint32(b.offsets, uint32(len(b.entries)))
	buf := binary.NativeEndian.AppendUint16(b.entries, uint16(shared))
	buf = binary.NativeEndian.AppendUint16(buf, uint16(len(key)-shared))
	buf = append(append(buf, key[shared:]...), v.Meta, v.UserMeta)
	b.entries = append(binary.AppendUvarint(buf, v.ExpiresAt), v.Value...)
}

// fits reports whether the open block has room for a key and value of n bytes.
func (b *TableBuilder) fits(n int) bool {
	const overhead = 26 // Badger's estimate for the entry and the block's trailer
	if b.cipher != nil {
		n += aes.BlockSize
	}
	return len(b.entries)+len(b.offsets)+n+overhead <= b.blockSize
}

func (b *TableBuilder) endBlock() {
	plain := binary.BigEndian.AppendUint32(append(b.entries, b.offsets...), uint32(len(b.offsets)/4))
	plain = appendChecksum(plain, crc(plain))
	b.index.plainBytes += uint32(len(plain))
	start := len(b.buf)
	b.buf = encrypt(b.cipher, b.codec.Append(b.buf, plain), start)
	b.index.add(indexEntry{first: b.first, offset: uint32(b.spilled + start), length: uint32(len(b.buf) - start)})
	b.entries, b.first, b.offsets = plain[:0], b.first[:0], b.offsets[:0]
}

func (b *TableBuilder) empty() bool { return b.index.keys == 0 }

// size returns the plain size of the finished blocks and their index entries.
func (b *TableBuilder) size() int64 {
	return int64(b.index.plainBytes) + int64(b.index.buffer.Offset())
}

// forget drops the first n bytes of buf, which are in the file.
func (b *TableBuilder) forget(n int) {
	b.buf = b.buf[:copy(b.buf, b.buf[n:])]
	b.spilled += n
}

// finish completes an SSTable that is not empty, and returns all of it that has not been spilled.
func (b *TableBuilder) finish() []byte {
	b.endBlock()
	filter := y.NewFilter(b.hashes, y.BloomBitsPerKey(len(b.hashes), b.opts.BloomFalsePositive))
	b.buf = appendIndex(b.buf, b.index.finish(filter), b.cipher)
	return b.buf
}

// Close removes the file of an unfinished SSTable. The result of finish is no longer valid.
func (b *TableBuilder) Close() {
	if b.file != nil {
		b.file.abandon()
	}
	if b.pooled && cap(b.buf) <= maxPooledBytes {
		builderPool.Put(&builderMemory{b.buf, b.hashes, b.index})
	}
	b.file, b.buf, b.hashes, b.index.buffer, b.pooled = nil, nil, nil, nil, false
}

// appendIndex completes the file of an SSTable. key is nil without encryption.
func appendIndex(blocks, index []byte, key cipher.Block) []byte {
	file := encrypt(key, append(blocks, index...), len(blocks))
	stored := file[len(blocks):]
	return appendChecksum(binary.BigEndian.AppendUint32(file, uint32(len(stored))), crc(stored))
}

// indexBuilder encodes the index of an SSTable.
type indexBuilder struct {
	buffer  *flatbuffers.Builder
	entries []flatbuffers.UOffsetT
	// storedBytes is the size of the blocks, and plainBytes that without compression and IVs.
	keys, storedBytes, plainBytes, deletionBytes uint32
	newest                                       uint64
}

func newIndexBuilder() indexBuilder { return indexBuilder{buffer: flatbuffers.NewBuilder(4 << 10)} }

// add writes the layout that mappedIndex.entry reads.
func (x *indexBuilder) add(e indexEntry) {
	key := x.buffer.CreateByteVector(e.first)
	fb.BlockOffsetStart(x.buffer)
	fb.BlockOffsetAddKey(x.buffer, key)
	fb.BlockOffsetAddOffset(x.buffer, e.offset)
	fb.BlockOffsetAddLen(x.buffer, e.length)
	x.entries, x.storedBytes = append(x.entries, fb.BlockOffsetEnd(x.buffer)), x.storedBytes+e.length
}

func (x *indexBuilder) finish(filter []byte) []byte {
	b := x.buffer
	fb.TableIndexStartOffsetsVector(b, len(x.entries))
	for _, entry := range slices.Backward(x.entries) {
		b.PrependUOffsetT(entry)
	}
	offsets, bits := b.EndVector(len(x.entries)), b.CreateByteVector(filter)
	fb.TableIndexStart(b)
	fb.TableIndexAddOffsets(b, offsets)
	fb.TableIndexAddBloomFilter(b, bits)
	fb.TableIndexAddMaxVersion(b, x.newest)
	fb.TableIndexAddUncompressedSize(b, x.plainBytes)
	fb.TableIndexAddKeyCount(b, x.keys)
	fb.TableIndexAddOnDiskSize(b, x.storedBytes)
	fb.TableIndexAddStaleDataSize(b, x.deletionBytes)
	b.Finish(fb.TableIndexEnd(b))
	index := b.FinishedBytes()
	fb.GetRootAsTableIndex(index, 0).MutateOnDiskSize(x.storedBytes + uint32(len(index)))
	return index
}
