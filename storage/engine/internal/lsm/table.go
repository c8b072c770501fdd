package lsm

import (
	"bytes"
	"crypto/aes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/internal/compress"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// An SSTable is
//
//	block … | index | u32 length of the index | checksum | u32 length of the checksum
//
// and a block is
//
//	entry … | u32 offset of each entry … | u32 count | checksum | u32 length of the checksum
//
// A checksum is a protobuf message with a CRC-32C in field 2. Encrypted blocks and indexes end with
// their IV. A block is checksummed, compressed with the codec that the manifest names, and then encrypted. So
// the decoder sees damage before the checksum does. The index is not compressed, and is checksummed last.

const checksumField = 2 << 3

// maxBlockBytes exceeds a block with the largest key and value. It bounds what a damaged block makes the decoder allocate.
const maxBlockBytes = limits.MaxEngineKeyBytes + limits.MaxEngineValueBytes + 1<<10

// maxFooter bounds what follows the index.
const maxFooter = 4 + 1 + binary.MaxVarintLen32 + 4

func crc(b []byte) uint32 { return crc32.Checksum(b, y.CastagnoliCrcTable) }

// appendChecksum appends a checksum and its length.
func appendChecksum(b []byte, sum uint32) []byte {
	start := len(b)
	b = binary.AppendUvarint(append(b, checksumField), uint64(sum))
	return binary.BigEndian.AppendUint32(b, uint32(len(b)-start))
}

// cutChecksum removes a checksum and its length from the end of b.
func cutChecksum(b []byte) (rest []byte, sum uint32, ok bool) {
	end := int64(len(b)) - 4
	if end < 0 {
		return nil, 0, false
	}
	start := end - int64(binary.BigEndian.Uint32(b[end:]))
	switch {
	case start < 4: // both formats have a u32 here
		return nil, 0, false
	case start == end: // protobuf omits a zero
		return b[:start], 0, true
	}
	value, n := binary.Uvarint(b[start+1 : end])
	return b[:start], uint32(value), b[start] == checksumField && n > 0 && int64(n) == end-start-1 && value>>32 == 0
}

// sstable reads an SSTable from a file or from Badger's mapping of it.
type sstable struct {
	path  string
	size  int64
	key   []byte // nil without encryption
	codec compress.Codec
	bytes func(offset, n int64) ([]byte, error)
}

func (t *sstable) damaged(format string, args ...any) error {
	return storage.Damaged(t.path, fmt.Errorf(format, args...))
}

// decrypt returns b itself without encryption, and nil if it is too short.
func (t *sstable) decrypt(b []byte) []byte {
	if t.key == nil {
		return b
	}
	end := len(b) - aes.BlockSize
	if end < 0 {
		return nil
	}
	plain, _ := y.XORBlockAllocate(b[:end], t.key, b[end:]) // the key registry has checked the key
	return plain
}

// readFooter returns where the index is, and its checksum.
func (t *sstable) readFooter() (offset, length int64, sum uint32, err error) {
	n := min(t.size, maxFooter)
	footer, err := t.bytes(t.size-n, n)
	if err != nil {
		return 0, 0, 0, err
	}
	rest, sum, ok := cutChecksum(footer)
	if !ok {
		return 0, 0, 0, t.damaged("invalid footer")
	}
	length = int64(binary.BigEndian.Uint32(rest[len(rest)-4:]))
	return t.size - n + int64(len(rest)) - 4 - length, length, sum, nil
}

// readIndex verifies the index and returns it decrypted.
func (t *sstable) readIndex() ([]byte, error) {
	offset, length, sum, err := t.readFooter()
	if err != nil {
		return nil, err
	}
	index, err := t.bytes(offset, length)
	if err != nil {
		return nil, err
	}
	if length == 0 || crc(index) != sum {
		return nil, storage.Damaged(t.path, errIndexChecksum)
	}
	return t.decrypt(index), nil
}

// readBlock is verifyBlock for a block of the file.
func (t *sstable) readBlock(buf *[]byte, at *fb.BlockOffset) ([]byte, error) {
	stored, err := t.bytes(int64(at.Offset()), int64(at.Len()))
	if err != nil {
		return nil, err
	}
	return t.verifyBlock(buf, t.decrypt(stored), at.Offset())
}

// verifyBlock returns a decrypted block without its compression and checksum. It decompresses into buf, which it
// may replace with a larger one.
func (t *sstable) verifyBlock(buf *[]byte, plain []byte, offset uint32) (_ []byte, err error) {
	if t.codec != compress.None {
		if plain, err = t.codec.Decode(*buf, plain, maxBlockBytes); err != nil {
			return nil, t.damaged("the block at byte %d cannot be decompressed: %v", offset, err)
		}
		*buf = plain
	}
	block, sum, ok := cutChecksum(plain)
	if !ok || crc(block) != sum {
		return nil, t.damaged("checksum mismatch in the block at byte %d", offset)
	}
	return block, nil
}

// verifyTable checks an SSTable's file and returns its newest version. Without progress it checks
// only what Badger reads to open it: the index and the last block. visit may be nil.
func verifyTable(path string, key []byte, codec compress.Codec, progress Progress, visit func(Entry)) (newest uint64, err error) {
	f, err := OpenFile(path, progress)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	t := sstable{path: path, size: f.Size, key: key, codec: codec, bytes: f.Bytes}
	plain, err := t.readIndex()
	if err != nil {
		return 0, err
	}
	index := fb.GetRootAsTableIndex(bytes.Clone(plain), 0)
	first := 0
	if progress == nil {
		first = index.OffsetsLength() - 1
	}
	var at fb.BlockOffset
	var buf []byte
	for i := first; i < index.OffsetsLength(); i++ {
		if !index.Offsets(&at, i) {
			return 0, storage.Damaged(path, errors.New("the index has no blocks"))
		}
		block, err := t.readBlock(&buf, &at)
		if err != nil {
			return 0, err
		}
		if visit != nil {
			visitBlock(block, visit)
		}
	}
	return index.MaxVersion(), nil
}
