package lsm

import (
	"bytes"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/roundtabledb/roundtable/storage/internal/compress"
)

// Badger creates its zstd decoder on first use. Inside a testing/synctest bubble, nothing outside could use it.
func init() { _, _ = y.ZSTDDecompress(nil, nil) }

// SectionKind says how a section is used, and thus how the last level stores it.
type SectionKind uint8

const (
	// Ordinary keys are often read one by one. They get the fast codec.
	Ordinary SectionKind = iota
	// Index keys are small and are read in ranges. They get the strong codec.
	Index
	// Log keys are appended in ascending order, never change, and are deleted from the start. They get the
	// strong codec and large blocks, and bypass the levels between the first and the last.
	Log
)

// Section is all keys with a prefix. The zero Section stands for any Ordinary key.
type Section struct {
	// Prefix must not begin with 0xff.
	Prefix []byte
	Kind   SectionKind
}

func (s Section) has(key []byte) bool { return s.Kind != Ordinary && bytes.HasPrefix(key, s.Prefix) }

// end returns the first key after the section.
func (s Section) end() []byte {
	n := len(s.Prefix) - 1
	for s.Prefix[n] == 0xff {
		n--
	}
	return append(s.Prefix[:n:n], s.Prefix[n]+1)
}

// sectionOf returns the section that has all keys of a range, or the zero Section.
func (t *Tree) sectionOf(keys KeyRange) Section {
	if s := t.opts.Section(keys.First); s.has(keys.Last) {
		return s
	}
	return Section{}
}

// isLog reports whether an SSTable has only the keys of one log.
func (t *Tree) isLog(s *table.Table) bool { return t.sectionOf(rangeOf(s)).Kind == Log }

// format is how an SSTable stores its blocks. blockSize is in plain bytes.
type format struct {
	codec     compress.Codec
	blockSize int
}

// logBlocks is the size of a log's blocks, in ordinary ones.
const logBlocks = 4

// format returns the format for the keys of one section in the last level. All others count as Ordinary: they
// will soon be rewritten, and do not repay the strong codec.
//
// Blocks that do not shrink are encoded too. That adds a few bytes, and leaves compress.None to mark the
// SSTables that are still to be rewritten.
func (t *Tree) format(kind SectionKind) format {
	switch {
	case !t.opts.Compress():
		return format{compress.None, t.badger.BlockSize}
	case kind == Index:
		return format{compress.Zstd, t.badger.BlockSize}
	case kind == Log:
		return format{compress.Zstd, logBlocks * t.badger.BlockSize}
	}
	return format{compress.Snappy, t.badger.BlockSize}
}

// formatAt returns the format of an SSTable with a range of keys in a level.
func (t *Tree) formatAt(level int, keys KeyRange) format {
	if level < len(t.levels)-1 {
		return t.format(Ordinary)
	}
	return t.format(t.sectionOf(keys).Kind)
}

func codecOf(s *table.Table) compress.Codec { return compress.Codec(s.CompressionType()) }

// plainSize is the size that some SSTables would have without compression. It measures levels, files and work.
// Only disk space is measured by storedSize.
func plainSize(tables ...*table.Table) (bytes int64) {
	for _, s := range tables {
		if codecOf(s) == compress.None {
			bytes += s.Size()
		} else {
			bytes += int64(s.UncompressedSize()) + int64(s.IndexSize())
		}
	}
	return bytes
}

func storedSize(tables ...*table.Table) (bytes int64) {
	for _, s := range tables {
		bytes += s.Size()
	}
	return bytes
}

// Sizes describes some SSTables, in bytes.
type Sizes struct {
	// Stored is their size on the disk, and Plain that without compression.
	Stored, Plain int64
	// Uncompressed is the part of Stored that was written without compression.
	Uncompressed int64
}

// Sizes describes all SSTables.
func (t *Tree) Sizes() (z Sizes) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.sizes
}

func (t *Tree) measureLocked() {
	t.mu.sizes = Sizes{}
	for _, l := range t.levels {
		for _, s := range *l.tables {
			z := &t.mu.sizes
			if z.Stored, z.Plain = z.Stored+s.Size(), z.Plain+plainSize(s); codecOf(s) == compress.None {
				z.Uncompressed += s.Size()
			}
		}
	}
}
