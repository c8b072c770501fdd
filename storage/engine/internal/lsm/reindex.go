package lsm

import (
	"bytes"
	"crypto/aes"
	"encoding/binary"
	"iter"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/roundtabledb/roundtable/storage/internal/compress"
)

// An SSTable's index and Bloom filter are derived from its blocks, and a block can be recognized by its
// checksum. So damage to the index alone loses nothing.

// Reindex replaces an SSTable of a locked store, if only its index is damaged, and reports whether it has.
func (s Store) Reindex(r Report, path string, opts badger.Options, sync SyncFunc) (bool, error) {
	id, _ := table.ParseFileID(path)
	listed, ok := r.manifest[id]
	if !ok {
		return false, nil
	}
	key, err := r.keys.DataKey(listed.KeyID)
	if err != nil {
		return false, err
	}
	f, err := OpenFile(path, func(int64) error { return nil }) // only the page cache may be damaged
	if err != nil {
		return false, err
	}
	defer f.Close()
	damaged := sstable{path: path, size: f.Size, key: key.GetData(), codec: r.manifest.codec(id), bytes: f.Bytes}
	b := newBuilderWithKey(&opts, key, format{damaged.codec, opts.BlockSize}, f.Size)
	defer b.Close()
	if rest, err := damaged.scanBlocks(b.addEntry); err != nil || b.empty() || !isIndex(rest) {
		return false, err
	}
	err = s.replace(path, b.finish(), sync)
	return err == nil, err
}

func (s Store) replace(path string, data []byte, sync SyncFunc) error {
	fresh := filepath.Join(s.Dir, "NEW-SSTABLE")
	if err := writeFile(fresh, os.O_TRUNC, data, sync); err != nil {
		return err
	}
	return os.Rename(fresh, path) // Recover syncs the directory
}

// isIndex reports whether the end of a file is exactly an index and its footer. Either the length or
// the checksum in the footer proves it.
func isIndex(b []byte) bool {
	if rest, sum, ok := cutChecksum(b); ok && len(rest) > 4 && crc(rest[:len(rest)-4]) == sum {
		return true
	}
	for length := max(1, len(b)-maxFooter); length <= len(b)-8; length++ {
		if int(binary.BigEndian.Uint32(b[length:])) == length {
			return true
		}
	}
	return false
}

// scanBlocks visits the entries of the intact blocks at the start of the file, without its index. It
// returns the bytes after them, and the error that kept it from reading the whole file.
func (t *sstable) scanBlocks(visit func(Entry)) (rest []byte, err error) {
	rest = make([]byte, 0, t.size)
	for offset := int64(0); offset < t.size && err == nil; offset += alignment {
		var page []byte
		page, err = t.bytes(offset, min(alignment, t.size-offset))
		rest = append(rest, page...)
	}
	for block, n := t.firstBlock(rest); n > 0; block, n = t.firstBlock(rest) {
		visitBlock(block, visit)
		rest = rest[n:]
	}
	return rest, err
}

// firstBlock returns the block at the start of some bytes, as verifyBlock does, and its stored size, or 0.
func (t *sstable) firstBlock(stored []byte) (block []byte, size int) {
	var buf []byte
	for n := range t.blockSizes(stored[:min(len(stored), 2*maxBlockBytes)]) {
		if block, err := t.verifyBlock(&buf, t.decrypt(stored[:n]), 0); err == nil {
			return block, n
		}
	}
	return nil, 0
}

// blockSizes yields the few sizes that a block at the start of some bytes may have. The IV is at the end
// of a block, so with encryption each size takes its own attempt.
func (t *sstable) blockSizes(stored []byte) iter.Seq[int] {
	key := newCipher(t.key)
	if key == nil && t.codec != compress.None {
		return slices.Values([]int{t.codec.EncodedSize(stored)})
	}
	var stream keyStream
	var buf [aes.BlockSize]byte
	// decrypted returns some bytes of a block that ends at end, without its IV.
	decrypted := func(end, from, to int) []byte {
		if key == nil {
			return stored[from:to]
		}
		stream.xor(key, stored[end:], from, buf[:], stored[from:to])
		return buf[:to-from]
	}
	iv := 0
	if key != nil {
		iv = aes.BlockSize
	}
	return func(yield func(int) bool) {
		for end := len(buf); end+iv <= len(stored); end++ {
			var possible bool
			if t.codec == compress.None {
				possible = isChecksumLength(decrypted(end, end-4, end))
			} else {
				possible = beginsBlock(t.codec, decrypted(end, 0, len(buf)))
			}
			if possible && !yield(end+iv) {
				return
			}
		}
	}
}

// isChecksumLength misses the rare block whose checksum is 0. Otherwise each byte of a zeroed extent would be tried.
func isChecksumLength(b []byte) bool {
	n := binary.BigEndian.Uint32(b)
	return n >= 2 && n <= 1+binary.MaxVarintLen32
}

// beginsBlock reports whether a compressed block can begin with some bytes. Its first key shares no prefix, so it
// begins with two zeros, and Snappy has nothing yet to refer to.
func beginsBlock(codec compress.Codec, head []byte) bool {
	if codec == compress.Snappy && !bytes.Contains(head, []byte{0, 0}) {
		return false
	}
	_, err := codec.PlainSize(head, maxBlockBytes)
	return err == nil
}
