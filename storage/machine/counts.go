package machine

import (
	"encoding/binary"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Counts is how many items the indexes have. Writes keep it right; items that are older than
// an index, or than command.FourthLevel, are counted in the order of their keys.
type Counts struct {
	// Next is the first key whose item is still to be counted, until Done.
	Next []byte
	Done bool
	// Collections is how far the sizes of item collections are known: see collections.go.
	Collections Measure
	// Indexes are those of the settings.
	Indexes []IndexCount
}

// IndexCount is how many items an index has, and the size of what it shows of them.
type IndexCount struct {
	ID           uint16
	Items, Bytes int64
	// Full says that all items were counted. If not, those before Next were.
	Full bool
}

// What one Configure counts at most: looking at items holds up the entries that follow.
// The numbers are part of the rules of command.FourthLevel.
const (
	countItems = 1000
	countBytes = 1 << 20
)

// counting reports whether there are items to be counted.
func (m *Meta) counting() bool { return m.Counts != nil && !m.Counts.Done }

// Countable reports whether a partition would begin to count, by the rules of a level, if it were
// told once more what its indexes show.
func (m *Meta) Countable(level command.Level) bool {
	switch {
	case level < command.FourthLevel || !m.indexed():
		return false
	case m.Counts == nil:
		return true
	}
	return level >= command.FifthLevel && m.Counts.Collections == unmeasured && m.local()
}

// configures reports whether an encoded command is a Configure, which has the partition go on
// counting.
func configures(cmd []byte) bool { return len(cmd) > 0 && command.Kind(cmd[0]) == command.Configure }

func (c *Counts) clone() *Counts {
	if c == nil {
		return nil
	}
	dup := *c
	dup.Indexes = slices.Clone(c.Indexes)
	return &dup
}

// recount begins to count for the indexes that have no count, once the settings say what
// indexes show.
func (a *applier) recount() {
	s := a.meta.Settings
	untold := func(d index.Definition) bool { return !d.Whole && d.Shown == nil }
	if a.level < command.FourthLevel || len(s.Indexes) == 0 || slices.ContainsFunc(s.Indexes, untold) {
		a.meta.Counts = nil
		return
	}
	next := &Counts{Collections: a.measurable()}
	next.Done = next.Collections != measuring
	for _, d := range s.Indexes {
		count := IndexCount{ID: d.ID, Full: a.meta.Items == 0}
		if old := a.meta.Counts; old != nil {
			at := slices.IndexFunc(old.Indexes, func(c IndexCount) bool { return c.ID == d.ID && c.Full })
			if at >= 0 {
				count = old.Indexes[at]
			}
		}
		next.Done = next.Done && count.Full
		next.Indexes = append(next.Indexes, count)
	}
	a.meta.Counts = next
}

// learn takes over what indexes show, which settings of earlier levels do not say.
func (a *applier) learn(said []index.Definition) {
	next := *a.meta.Settings
	next.Indexes = slices.Clone(next.Indexes)
	for i := range next.Indexes {
		x := &next.Indexes[i]
		if at := slices.IndexFunc(said, func(d index.Definition) bool { return d.ID == x.ID }); at >= 0 {
			x.Local, x.Whole, x.Shown = said[at].Local, said[at].Whole, said[at].Shown
		}
	}
	a.meta.Settings = &next
	a.recount()
}

// counts reports whether a change of a key's item is to be counted for an index of the
// settings. If not, the item is still to come.
func (c *Counts) counts(i int, key []byte) bool {
	return c != nil && (c.Indexes[i].Full || string(key) < string(c.Next))
}

// countItem adds an item that an index has to its count, or takes it away.
func (a *applier) countItem(i int, it item.Encoded, size int, by int64) error {
	shown, err := a.meta.Settings.Indexes[i].Size(it, size)
	a.meta.Counts.Indexes[i].Items += by
	a.meta.Counts.Indexes[i].Bytes += by * int64(shown)
	return err
}

// countMore counts some more items. They are as the last entry left them, which has been
// committed.
func (a *applier) countMore() error {
	c, ks := a.meta.Counts, a.p.ks
	view := a.p.engine.View()
	defer view.Close()
	lo, hi := sectionRange(ks, sectionItems, &a.meta)
	if c.Next != nil {
		lo = itemKey(ks, c.Next)
	}
	it := view.Iterate(lo, hi, false)
	defer it.Close()
	last := c.Next
	for items, size := 0, 0; it.Next(); items++ {
		key := it.Key()[sectionSize:]
		if items == a.countItems || size >= countBytes {
			if c.Next = last; c.Collections != measuring {
				c.Next = slices.Clone(key)
			}
			return it.Err()
		}
		record, err := it.Value()
		if err != nil {
			return err
		}
		size += len(record)
		s, err := decodeRecord(record, a.p.region)
		if err != nil {
			return err
		}
		s.Item = a.narrow(s.Item)
		if err := a.meet(key, last, &s); err != nil {
			return err
		}
		last = append(slices.Clone(key), 0)
		for i := range c.Indexes {
			if c.Indexes[i].Full {
				continue
			}
			entry, err := s.indexEntry(ks, &a.meta.Settings.Indexes[i], key)
			if err == nil && entry != nil {
				err = a.countItem(i, s.Item, s.Size, +1)
			}
			if err != nil {
				return err
			}
		}
	}
	c.Next, c.Done = nil, true
	if c.Collections == measuring {
		c.Collections = measured
	}
	for i := range c.Indexes {
		c.Indexes[i].Full = true
	}
	return it.Err()
}

// append appends the encoding of c, which Meta has from its fourth format on, and Collections
// in the fifth:
//
//	done     u8     0 or 1
//	next     uvarint length, bytes
//	indexes  uvarint count, then for each: id, items and bytes as uvarints, full u8
func (c *Counts) append(dst []byte) []byte {
	flag := func(dst []byte, set bool) []byte {
		if set {
			return append(dst, 1)
		}
		return append(dst, 0)
	}
	dst = codec.AppendBytes(flag(dst, c.Done), c.Next)
	dst = binary.AppendUvarint(dst, uint64(len(c.Indexes)))
	for _, x := range c.Indexes {
		for _, n := range [...]uint64{uint64(x.ID), uint64(x.Items), uint64(x.Bytes)} {
			dst = binary.AppendUvarint(dst, n)
		}
		dst = flag(dst, x.Full)
	}
	return dst
}

func readCounts(r *codec.Reader) *Counts {
	c := &Counts{Done: r.Byte() != 0, Next: r.BytesOrNil()}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		c.Indexes = append(c.Indexes, IndexCount{
			ID: uint16(r.Uvarint()), Items: int64(r.Uvarint()), Bytes: int64(r.Uvarint()), Full: r.Byte() != 0,
		})
	}
	return c
}
