// Package compare finds the differences between two tables from the keys and digests of their items.
// It needs no order and does not know where items come from. Its memory is bounded: it keeps keys and
// digests in unlinked temporary files.
package compare

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"hash/maphash"
	"io"
	"os"
	"slices"
)

// Side is one of the two tables.
type Side byte

// The tables of a comparison.
const (
	Source Side = iota
	Target
)

// Kind is how the target differs for a key.
type Kind string

// The kinds of difference.
const (
	Missing Kind = "missing"
	Extra   Kind = "extra"
	Changed Kind = "changed"
)

// Counts is the result of a comparison.
type Counts struct {
	SourceItems int64 `json:"sourceItems"`
	TargetItems int64 `json:"targetItems"`
	Missing     int64 `json:"missing"`
	Extra       int64 `json:"extra"`
	Changed     int64 `json:"changed"`
}

// Differences is the number of keys for which the tables differ.
func (c Counts) Differences() int64 { return c.Missing + c.Extra + c.Changed }

const (
	buckets = 128
	// A record is its side, the lengths of the digest and of the key, the digest and the key.
	headerBytes = 1 + 1 + 4
)

// Comparison collects the items of two tables. It is not safe for concurrent use.
type Comparison struct {
	seed    maphash.Seed
	buckets [buckets]bucket
	// passBytes is how much of a bucket is compared at a time. A larger one is read several times.
	passBytes int64
	record    []byte
}

type bucket struct {
	file   *os.File
	writer *bufio.Writer
	size   int64
}

// New returns an empty Comparison. The caller closes it.
func New() *Comparison { return &Comparison{seed: maphash.MakeSeed(), passBytes: 32 << 20} }

// Set records the digest, of at most 255 bytes, of a table's item. It replaces an earlier one of that
// key. An empty digest says that the item does not exist.
func (c *Comparison) Set(side Side, key, digest []byte) (err error) {
	b := &c.buckets[maphash.Bytes(c.seed, key)%buckets]
	if b.file == nil {
		if b.file, err = os.CreateTemp("", "roundtable-compare-"); err != nil {
			return err
		}
		_ = os.Remove(b.file.Name()) // Close does it where an open file cannot be removed
		b.writer = bufio.NewWriterSize(b.file, 32<<10)
	}
	c.record = binary.BigEndian.AppendUint32(append(c.record[:0], byte(side), byte(len(digest))), uint32(len(key)))
	c.record = append(append(c.record, digest...), key...)
	b.size += int64(len(c.record))
	_, err = b.writer.Write(c.record)
	return err
}

// Result calls differs for each difference, in no particular order.
func (c *Comparison) Result(ctx context.Context, differs func(key []byte, kind Kind)) (counts Counts, _ error) {
	for _, b := range c.buckets {
		passes := uint64((b.size + c.passBytes - 1) / c.passBytes)
		for pass := range passes {
			items, err := b.read(func(key []byte) bool { return maphash.Bytes(c.seed, key)/buckets%passes == pass })
			if err = cmp.Or(err, context.Cause(ctx)); err != nil {
				return counts, err
			}
			for key, digests := range items {
				if kind := counts.add(digests[Source], digests[Target]); kind != "" {
					differs([]byte(key), kind)
				}
			}
		}
	}
	return counts, nil
}

func (c *Counts) add(source, target string) Kind {
	c.SourceItems += int64(min(1, len(source)))
	c.TargetItems += int64(min(1, len(target)))
	switch {
	case source == target:
		return ""
	case target == "":
		c.Missing++
		return Missing
	case source == "":
		c.Extra++
		return Extra
	}
	c.Changed++
	return Changed
}

// read returns the last digest of each side for the selected keys.
func (b bucket) read(selected func(key []byte) bool) (map[string][2]string, error) {
	if err := b.writer.Flush(); err != nil {
		return nil, err
	}
	r, items := bufio.NewReaderSize(io.NewSectionReader(b.file, 0, b.size), 64<<10), map[string][2]string{}
	var header [headerBytes]byte
	var body []byte
	for left := b.size; left > 0; left -= int64(headerBytes + len(body)) {
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return nil, err
		}
		size := int(header[1]) + int(binary.BigEndian.Uint32(header[2:]))
		body = slices.Grow(body[:0], size)[:size]
		if _, err := io.ReadFull(r, body); err != nil {
			return nil, err
		}
		if digest, key := body[:header[1]], body[header[1]:]; selected(key) {
			digests := items[string(key)]
			digests[header[0]] = string(digest)
			items[string(key)] = digests
		}
	}
	return items, nil
}

// Close frees the temporary files.
func (c *Comparison) Close() {
	for _, b := range c.buckets {
		if b.file != nil {
			_ = b.file.Close()
			_ = os.Remove(b.file.Name())
		}
	}
}
