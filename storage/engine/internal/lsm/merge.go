package lsm

import (
	"bytes"
	"fmt"
	"slices"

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
	out := &output{tree: t, compaction: c}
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
		hidden = y.ParseTs(key) <= out.oldestRead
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
	return slices.ContainsFunc(c.below, func(level []*table.Table) bool { return len(overlapping(level, KeyRange{key, key})) > 0 })
}

// output divides the result of a merge into SSTables.
type output struct {
	*compaction
	tree    *Tree
	tables  []*table.Table
	builder *TableBuilder
	// end is the key before which the builder's SSTable must end, or nil.
	end []byte
}

func (o *output) beginKey(key []byte) (err error) {
	// The open block and the Bloom filter take the rest.
	if o.builder != nil && o.builder.size() <= o.fileSize*95/100 && (o.end == nil || bytes.Compare(key, o.end) < 0) {
		return o.spill()
	}
	if err := o.endTable(); err != nil {
		return err
	}
	o.end = o.endFor(key)
	o.builder, err = o.tree.newSpillingBuilder(o.fileSize)
	return err
}

func (o *output) spill() error {
	if !o.builder.SpillDue() {
		return nil
	}
	done, err := o.reserve(spillBytes)
	if err != nil {
		return err
	}
	defer done()
	return o.tree.Spill(o.builder, o.pause)
}

// endFor returns the key before which an output that begins at first must end, or nil.
func (c *compaction) endFor(first []byte) []byte {
	if bytes.Compare(first, c.boundary) < 0 {
		return c.boundary
	}
	if len(c.below) == 0 {
		return nil
	}
	var overlap int64
	for i, s := range overlapping(c.below[0], KeyRange{first, c.keys.Last}) {
		if overlap += s.Size(); overlap > c.maxOverlap && i > 0 {
			return y.ParseKey(s.Smallest())
		}
	}
	return nil
}

func (o *output) endTable() error {
	if o.builder == nil {
		return nil
	}
	defer o.closeBuilder()
	rest := o.builder.finish()
	done, err := o.reserve(int64(len(rest)))
	if err != nil {
		return err
	}
	defer done()
	written, err := o.tree.writeTable(o.builder, rest, o.pause)
	if err == nil {
		o.tables = append(o.tables, written)
	}
	return err
}

func (o *output) closeBuilder() {
	if o.builder != nil {
		o.builder.Close()
		o.builder = nil
	}
}
