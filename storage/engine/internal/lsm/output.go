package lsm

import (
	"bytes"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// output divides the result of a merge into SSTables.
type output struct {
	*compaction
	tree    *Tree
	tables  []*table.Table
	builder *TableBuilder
	// end is the key before which the builder's SSTable must end, or nil.
	end []byte
	// section is that of the last key. separate says that it gets SSTables of its own.
	section  Section
	separate bool
	// logs is the SSTables of logs in the last level that do not end before the last key.
	logs []*table.Table
}

// beginKey makes sure that the builder is the one for a key.
func (o *output) beginKey(key []byte) (err error) {
	ended := o.builder == nil || o.end != nil && bytes.Compare(key, o.end) >= 0
	if ended || !o.section.has(key) {
		wasSeparate := o.separate
		o.enterSection(key)
		ended = ended || wasSeparate || o.separate
	}
	size, kind := o.fileSize, Ordinary
	if o.separate {
		if kind = o.section.Kind; len(o.below) > 0 {
			size = o.lastFileSize
		}
	}
	// The open block and the Bloom filter take the rest.
	if !ended && o.builder.size() <= size*95/100 {
		return o.spill()
	}
	if err := o.endTable(); err != nil {
		return err
	}
	o.end = earlier(o.endFor(key), o.nextLogBoundary(key))
	o.builder, err = o.tree.newSpillingBuilder(o.tree.format(kind), size)
	return err
}

// earlier returns the smaller of two keys that are not nil.
func earlier(a, b []byte) []byte {
	if a == nil || b != nil && bytes.Compare(b, a) < 0 {
		return b
	}
	return a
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
		if overlap += plainSize(s); overlap > c.maxOverlap && i > 0 {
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
