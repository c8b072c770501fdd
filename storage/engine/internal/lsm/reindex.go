package lsm

import (
	"crypto/aes"
	"encoding/binary"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
)

// An SSTable's index and Bloom filter are derived from its blocks, and a block can be recognized by the
// checksum at its end. So damage to the index alone loses nothing.

// maxBlockBytes exceeds a block with Badger's largest key and value.
const maxBlockBytes = 2 << 20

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
	b := newBuilderWithKey(&opts, key, f.Size)
	defer b.Close()
	damaged := sstable{path: path, size: f.Size, key: key.GetData(), bytes: f.Bytes}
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
	// fromEnd returns the ith last plain byte of a block.
	fromEnd := func(block []byte, i int) byte { return block[len(block)-i] }
	if key := newCipher(t.key); key != nil {
		var stream keyStream
		fromEnd = func(block []byte, i int) byte {
			var plain [1]byte
			end := len(block) - aes.BlockSize
			stream.xor(key, block[end:], end-i, plain[:], block[end-i:][:1])
			return plain[0]
		}
	}
	for n := aes.BlockSize + 4; n <= min(len(stored), maxBlockBytes); n++ {
		b := stored[:n]
		// Few positions look like the length of a checksum.
		if length := fromEnd(b, 1); length < 2 || length > 1+binary.MaxVarintLen32 || fromEnd(b, 2) != 0 || fromEnd(b, 3) != 0 {
			continue
		}
		if block, sum, ok := cutChecksum(t.decrypt(b)); ok && crc(block) == sum {
			return block, n
		}
	}
	return nil, 0
}
