package machine

import (
	"bytes"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Compared is the result of verifying part of a partition's indexes against its items.
type Compared struct {
	// Items and Entries count what was checked.
	Items, Entries int
	// Missing entries should exist but do not. Stale entries have an outdated index key. LeftOver
	// entries refer to items that do not belong in the index. All are keys for Reindex.
	Missing, Stale, LeftOver [][]byte
	// Next is the resume position, or nil at the end.
	Next []byte
}

// verifyBytes bounds the item data that one Compare reads.
const verifyBytes = 1 << 20

// Compare verifies the indexes: first that each item has its entries, then that each entry matches
// its item. It checks up to limit keys, resuming at from (nil to start). Each call reads one
// consistent view, so concurrent writes cause no false reports.
func (p *Partition) Compare(from []byte, limit int) (Compared, error) {
	if err := p.serving(); err != nil {
		return Compared{}, err
	}
	view := p.engine.View()
	defer view.Close()
	m, err := layout.ReadMeta(view, p.ks, p.group)
	if err != nil {
		return Compared{}, p.readError(err)
	}
	if m.Retired() {
		return Compared{}, errRetired()
	}
	if m.Settings == nil || !m.Settings.Backfilled {
		return Compared{}, storage.Errorf(storage.Unavailable, "the partition is still backfilling its indexes; retry when the backfill has finished")
	}
	c := indexVerifier{ks: p.ks, region: p.region, view: view, meta: &m, limit: limit, skips: p.skipLimit, garbage: p.garbageLimit}
	if len(from) == 0 || from[0] == layout.Items {
		err = c.scan(layout.Items, from, c.checkItem)
		from = nil
	}
	if err == nil && c.found.Next == nil {
		err = c.scan(layout.Indexes, from, c.checkEntry)
	}
	if err != nil {
		return Compared{}, p.readError(err)
	}
	return c.found, p.serving()
}

// indexVerifier is the state of one Compare call.
type indexVerifier struct {
	ks     layout.Keyspace
	region string
	view   *engine.View
	meta   *layout.Meta
	// limit is the number of keys left to check. size is the bytes of items read.
	limit, size int
	// skips is how many more keys of other partitions it may pass.
	skips int
	// garbage is how many deletions and old versions it may pass in a section.
	garbage int
	found   Compared
}

// scan calls check for each key of a section until a limit is reached.
func (c *indexVerifier) scan(section byte, from []byte, check func(key, value []byte) error) error {
	lo, hi := layout.SectionRange(c.ks, section, c.meta)
	if start := append(layout.KeyspacePrefix(c.ks), from...); bytes.Compare(start, lo) > 0 {
		lo = start
	}
	it := c.view.IterateBounded(lo, hi, c.garbage)
	defer it.Close()
	for it.Next() {
		owned := c.meta.Owns(it.Key())
		if !owned && c.skips > 0 {
			c.skips--
			continue
		}
		if !owned || c.limit <= 0 || c.size >= verifyBytes {
			c.found.Next = slices.Clone(it.Key()[layout.KeyspaceSize:])
			return nil
		}
		c.limit--
		value, err := it.Value()
		if err != nil {
			return err
		}
		if err := check(it.Key(), value); err != nil {
			return err
		}
	}
	if atGarbageLimit(it) {
		c.found.Next = resumeKey(it)[layout.KeyspaceSize:]
		return nil
	}
	return it.Err()
}

// checkItem reports an item's missing index entries.
func (c *indexVerifier) checkItem(key, record []byte) error {
	s, err := layout.DecodeRecord(record, c.region)
	if err != nil || !s.Exists {
		return err
	}
	c.found.Items++
	c.size += len(record)
	for i := range c.meta.Settings.Indexes {
		entry, err := indexEntry(&s, c.ks, &c.meta.Settings.Indexes[i], key[layout.PrefixSize:])
		if err != nil {
			return err
		}
		if !storable(entry) || c.meta.Settings.Indexes[i].Partitioned {
			continue
		}
		if _, err = c.view.Get(entry); errors.Is(err, engine.ErrNotFound) {
			c.found.Missing = append(c.found.Missing, entry[layout.PrefixSize:])
		} else if err != nil {
			return err
		}
	}
	return nil
}

// checkEntry reports an index entry that does not match its item.
func (c *indexVerifier) checkEntry(key, _ []byte) error {
	c.found.Entries++
	entry := slices.Clone(key[layout.PrefixSize:])
	d := indexOfEntry(c.meta, entry)
	if d == nil {
		c.found.LeftOver = append(c.found.LeftOver, entry)
		return nil
	}
	itemOf := index.ItemKey(entry[layout.IndexIDSize:])
	record, err := c.view.Get(layout.ItemKey(c.ks, itemOf))
	if errors.Is(err, engine.ErrNotFound) {
		c.found.LeftOver = append(c.found.LeftOver, entry)
		return nil
	}
	if err != nil {
		return err
	}
	c.size += len(record)
	s, err := layout.DecodeRecord(record, c.region)
	if err != nil {
		return err
	}
	switch should, err := indexEntry(&s, c.ks, d, itemOf); {
	case err != nil:
		return err
	case should == nil:
		c.found.LeftOver = append(c.found.LeftOver, entry)
	case !bytes.Equal(should, key):
		c.found.Stale = append(c.found.Stale, entry)
	}
	return nil
}
