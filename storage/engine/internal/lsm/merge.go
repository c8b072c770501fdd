package lsm

import (
	"bytes"
	"fmt"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/roundtabledb/roundtable/storage"
)

// paceBytes is how much input a merge reads between calls of Options.Pace, and sliceBytes how much between
// pauses. A key takes about as long as keyCost bytes.
const paceBytes, sliceBytes, keyCost = 256 << 10, 96 << 10, 256

// spillBytes is how much of its output a flush or merge writes at a time, which bounds its memory.
const spillBytes = 2 << 20

// merge writes the output of a compaction, which the caller must commit. After an error there is none.
func (t *Tree) merge(c *compaction) ([]*table.Table, error) {
	if c.reserve == nil {
		c.reserve = t.opts.Reserve
	}
	out := &output{tree: t, compaction: c, logs: t.logsBelow(c)}
	defer out.closeBuilder()
	var damage error
	var sources []*source
	for i := range c.upper {
		sources = append(sources, t.newSource(c.upper[i:i+1], &damage))
	}
	if len(c.lower) > 0 {
		sources = append(sources, t.newSource(c.lower, &damage))
	}
	var iterators []y.Iterator
	for _, s := range sources {
		iterators = append(iterators, s)
	}
	in := table.NewMergeIterator(iterators, false)
	defer in.Close()

	err := t.copyLive(in, &damage, out)
	for _, s := range sources {
		if err == nil && s.unread != 0 {
			err = storage.Damaged(t.badger.Dir, fmt.Errorf("a compaction could not read %d keys of %s or the SSTables after it", s.unread, s.tables[0].Filename()))
		}
	}
	if err == nil {
		err = out.endTable()
	}
	if err != nil {
		t.release(out.tables...)
		return nil, err
	}
	return out.tables, nil
}

// source counts the keys of consecutive SSTables, as a last check before they are deleted.
type source struct {
	*cursor
	unread int64
}

func (t *Tree) newSource(tables []*table.Table, damage *error) *source {
	s := &source{cursor: t.newCursor(tables, damage)}
	for _, input := range tables {
		s.unread += int64(input.KeyCount())
	}
	return s
}

func (s *source) Next() {
	s.unread--
	s.cursor.Next()
}

// copyLive copies the versions that a read may still need: all after the oldest read, and the one that
// it sees, unless that is a deletion with nothing left to hide.
func (t *Tree) copyLive(in y.Iterator, damage *error, out *output) error {
	var previous []byte
	var hidden, copied bool // the key's remaining versions are hidden; one of them has been copied
	var read, work int64
	for in.Rewind(); *damage == nil && in.Valid(); in.Next() {
		key, value := in.Key(), in.Value()
		if read += int64(len(key) + len(value.Value)); read >= paceBytes {
			if err := t.opts.Pace(read); err != nil {
				return err
			}
			read = 0
		}
		if work += int64(keyCost + len(value.Value)); work >= sliceBytes {
			out.pause()
			work = 0
		}
		switch bytes.Compare(y.ParseKey(key), previous) {
		case -1:
			return storage.Damaged(t.badger.Dir, fmt.Errorf("the keys of a compaction into level %d are out of order", out.to))
		case 1:
			previous = append(previous[:0], y.ParseKey(key)...)
			hidden, copied = out.dropped != nil && out.dropped.Overlaps(previous, nil), false
		}
		if hidden || y.ParseTs(key) > out.newest {
			continue
		}
		hidden = y.ParseTs(key) <= out.oldestRead()
		if hidden && value.Meta&deletion != 0 && !out.mayBeBelow(previous) {
			continue
		}
		if !copied { // all versions of a key stay in one SSTable
			if err := out.beginKey(previous); err != nil {
				return err
			}
			copied = true
		}
		out.builder.add(key, value)
	}
	return *damage
}

func (c *compaction) mayBeBelow(key []byte) bool {
	return overlapsAny(c.below, KeyRange{key, key})
}
