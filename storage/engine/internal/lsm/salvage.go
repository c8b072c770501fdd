package lsm

import (
	"bytes"
	"cmp"
	"errors"
	"runtime/debug"
	"syscall"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/roundtabledb/roundtable/storage"
)

// Loss is what cannot be read of a file.
type Loss struct {
	// Err is the first damage, and nil for an intact file.
	Err error
	// Ranges covers the keys that have lost a version, in ascending order.
	Ranges []KeyRange
	// Unreadable says that some are lost to an I/O error, which may pass.
	Unreadable bool
}

// Add records a range that does not begin before the previous one.
func (l *Loss) Add(r KeyRange, cause error) {
	l.Err, l.Unreadable = cmp.Or(l.Err, cause), l.Unreadable || errors.Is(cause, syscall.EIO)
	if n := len(l.Ranges); n > 0 && l.Ranges[n-1].overlaps(r) {
		l.Ranges[n-1].Last = bytes.Clone(r.Last)
	} else {
		l.Ranges = append(l.Ranges, KeyRange{bytes.Clone(r.First), bytes.Clone(r.Last)})
	}
}

// Locate reads a whole SSTable. One that is no longer in the tree has lost nothing.
func (t *Tree) Locate(id uint64, progress Progress) (Loss, error) {
	s := t.find(id)
	if s == nil {
		return Loss{}, nil
	}
	defer t.release(s)
	return t.readIntact(s, progress, func(Entry) {})
}

// Salvage replaces an SSTable with its readable blocks, unless accept returns an error for the loss.
func (t *Tree) Salvage(id uint64, progress Progress, accept func(Loss) error) error {
	return t.exclusively(func() (*compaction, error) {
		for n, l := range t.levels {
			if found := l.withID(id); found != nil {
				return t.planLocked(n, n, found), nil
			}
		}
		return nil, nil
	}, func(c *compaction) error {
		s := c.upper[0]
		b, err := newBuilder(&t.badger, t.keys, t.formatAt(c.to, c.keys), s.Size())
		if err != nil {
			return err
		}
		defer b.Close()
		loss, err := t.readIntact(s, progress, func(e Entry) {
			if e.Version != sentinelVersion {
				b.addEntry(e)
			}
		})
		if err == nil {
			err = accept(loss)
		}
		if err != nil {
			return err
		}
		return t.add(c.to, b, c.upper, noPause)
	})
}

// readIntact visits the entries of all blocks that are intact on the disk or in the mapping. The page
// cache often still has a block that the disk has lost.
func (t *Tree) readIntact(s *table.Table, progress Progress, visit func(Entry)) (loss Loss, err error) {
	mapping := t.mapping(s)
	disk := mapping
	if f, err := OpenFile(disk.path, progress); err != nil {
		disk.bytes = func(int64, int64) ([]byte, error) { return nil, err }
	} else {
		defer f.Close()
		disk.size, disk.bytes = f.Size, f.Bytes
	}
	// readPart returns nil if both copies of a part are damaged.
	readPart := func(keys KeyRange, read func(*sstable) ([]byte, error)) ([]byte, error) {
		stored, diskErr := read(&disk)
		if diskErr != nil && storage.AsDamage(diskErr) == nil {
			return nil, diskErr
		}
		stored = bytes.Clone(stored) // the second read may use the same buffer
		cached, mappingErr := mapping.copyOf(read)
		loss.Err = cmp.Or(loss.Err, diskErr, mappingErr)
		switch {
		case mappingErr == nil:
			return cached, nil
		case diskErr == nil:
			return stored, nil
		}
		loss.Add(keys, diskErr)
		return nil, nil
	}
	plain, err := readPart(rangeOf(s), (*sstable).readIndex)
	if err != nil {
		return loss, err
	}
	if plain == nil {
		return readWithoutIndex(s, &disk, loss, visit)
	}
	index := fb.GetRootAsTableIndex(plain, 0)
	var at, next fb.BlockOffset
	var buf []byte
	for i := range index.OffsetsLength() {
		index.Offsets(&at, i)
		keys := KeyRange{y.ParseKey(at.KeyBytes()), y.ParseKey(s.Biggest())}
		if i+1 < index.OffsetsLength() && index.Offsets(&next, i+1) {
			keys.Last = y.ParseKey(next.KeyBytes()) // its newer versions may be in this block
		}
		block, err := readPart(keys, func(from *sstable) ([]byte, error) { return from.readBlock(&buf, &at) })
		if err != nil {
			return loss, err
		}
		if block != nil {
			visitBlock(block, visit)
		}
	}
	return loss, nil
}

// readWithoutIndex narrows the loss of a whole SSTable to what follows its first damaged block, if any.
func readWithoutIndex(s *table.Table, disk *sstable, whole Loss, visit func(Entry)) (Loss, error) {
	unread, keys := s.KeyCount(), whole.Ranges[0]
	_, err := disk.scanBlocks(func(e Entry) {
		unread--
		keys.First = append(keys.First[:0], e.Key...)
		visit(e)
	})
	if err != nil && storage.AsDamage(err) == nil {
		return Loss{}, err
	}
	loss := Loss{Err: whole.Err}
	if unread != 0 {
		loss.Unreadable = whole.Unreadable
		loss.Add(keys, err)
	}
	return loss, nil
}

// copyOf returns a copy of a part of the mapping.
func (t *sstable) copyOf(read func(*sstable) ([]byte, error)) (part []byte, err error) {
	defer t.recoverFault(debug.SetPanicOnFault(true), &err)
	part, err = read(t)
	return bytes.Clone(part), err
}
