package machine

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Limits on one step of the counting scan, which delays the entries after it. They are part of the
// apply rules of command.VersionIndexCounts.
const (
	countItems = 1000
	countBytes = 1 << 20
)

// isConfigure reports whether an encoded command is a Configure, which advances the counting scan.
func isConfigure(cmd []byte) bool { return len(cmd) > 0 && command.Kind(cmd[0]) == command.Configure }

// resetCounts restarts the scan for indexes without a complete count. Counting requires settings
// that include the index projections.
func (a *applier) resetCounts() {
	a.unprepareSplit()
	s := a.meta.Settings
	lacksProjection := func(d index.Definition) bool { return !d.ProjectsAll && d.Projected == nil }
	if a.level < command.VersionIndexCounts || len(s.Indexes) == 0 || slices.ContainsFunc(s.Indexes, lacksProjection) {
		a.meta.Counts = nil
		return
	}
	next := &layout.Counts{Collections: a.nextCollectionState()}
	next.Done = next.Collections != layout.Measuring
	for _, d := range s.Indexes {
		count := layout.IndexCount{ID: d.ID, Full: a.meta.Items == 0}
		if old := a.meta.Counts; old != nil {
			at := slices.IndexFunc(old.Indexes, func(c layout.IndexCount) bool { return c.ID == d.ID && c.Full })
			if at >= 0 {
				count = old.Indexes[at]
			}
		}
		next.Done = next.Done && count.Full
		next.Indexes = append(next.Indexes, count)
	}
	a.meta.Counts = next
}

// countItem adds an item to the count of the i-th index, or subtracts it if by is -1.
func (a *applier) countItem(i int, it item.Encoded, size int, by int64) error {
	shown, err := a.meta.Settings.Indexes[i].Size(it, size)
	a.meta.Counts.Indexes[i].Items += by
	a.meta.Counts.Indexes[i].Bytes += by * int64(shown)
	return err
}

// countMore runs one step of the counting scan. It reads the engine, so the previous entry must
// have been committed.
func (a *applier) countMore() error {
	c, ks := a.meta.Counts, a.p.ks
	view := a.p.engine.View()
	defer view.Close()
	lo, hi := layout.SectionRange(ks, layout.Items, &a.meta)
	if c.Next != nil {
		lo = layout.ItemKey(ks, c.Next)
	}
	it := view.Iterate(lo, hi, false)
	defer it.Close()
	last := c.Next
	for items, size := 0, 0; it.Next(); items++ {
		key := it.Key()[layout.PrefixSize:]
		if items == a.countItems || size >= countBytes {
			if c.Next = last; c.Collections != layout.Measuring {
				c.Next = slices.Clone(key)
			}
			return it.Err()
		}
		record, err := it.Value()
		if err != nil {
			return err
		}
		size += len(record)
		s, err := layout.DecodeRecord(record, a.p.region)
		if err != nil {
			return err
		}
		s.Item = a.narrow(s.Item)
		if err := a.backfillCollection(key, last, &s); err != nil {
			return err
		}
		last = append(slices.Clone(key), 0)
		for i := range c.Indexes {
			if c.Indexes[i].Full {
				continue
			}
			entry, err := indexEntry(&s, ks, &a.meta.Settings.Indexes[i], key)
			if err == nil && entry != nil {
				err = a.countItem(i, s.Item, s.Size, +1)
			}
			if err != nil {
				return err
			}
		}
	}
	c.Next, c.Done = nil, true
	if c.Collections == layout.Measuring {
		c.Collections = layout.Measured
	}
	for i := range c.Indexes {
		c.Indexes[i].Full = true
	}
	return it.Err()
}
