package machine

import (
	"bytes"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
)

// Compared is what a part of a partition's items and index entries is like beside each
// other.
type Compared struct {
	// Items and Entries are how many were looked at.
	Items, Entries int
	// Missing are entries that items lack. Stale are those under which an item was once,
	// and LeftOver those of items that the index does not have. They are keys for Reindex.
	Missing, Stale, LeftOver [][]byte
	// Next is where to go on, nil at the end.
	Next []byte
}

// compareBytes bounds the items that one Compare reads.
const compareBytes = 1 << 20

// Compare compares the indexes with the items, first what each item has to have in them,
// then what each entry says, at most limit of either. It begins where an earlier one has
// ended, nil for the start. What it sees is of one moment, so writes make no difference.
func (p *Partition) Compare(from []byte, limit int) (Compared, error) {
	if err := p.usable(); err != nil {
		return Compared{}, err
	}
	view := p.engine.View()
	defer view.Close()
	m, err := readMeta(view, p.ks, p.group)
	if err != nil {
		return Compared{}, p.readError(err)
	}
	if m.Settings == nil || !m.Settings.Noted {
		return Compared{}, storage.Errorf(storage.Unavailable, "the partition has not taken all its items into its indexes yet")
	}
	c := comparison{ks: p.ks, region: p.region, view: view, meta: &m, limit: limit}
	if len(from) == 0 || from[0] == sectionItems {
		err = c.section(sectionItems, from, c.item)
		from = nil
	}
	if err == nil && c.found.Next == nil {
		err = c.section(sectionIndexes, from, c.entry)
	}
	if err != nil {
		return Compared{}, p.readError(err)
	}
	return c.found, p.usable()
}

// comparison is the work of one Compare.
type comparison struct {
	ks     Keyspace
	region string
	view   *engine.View
	meta   *Meta
	// limit is how many keys may still be looked at, and size how long the items were.
	limit, size int
	found       Compared
}

// section has a look at each key of a section, until a limit is reached.
func (c *comparison) section(section byte, from []byte, look func(key, value []byte) error) error {
	lo, hi := sectionRange(c.ks, section, c.meta)
	if start := append(keyspaceStart(c.ks), from...); bytes.Compare(start, lo) > 0 {
		lo = start
	}
	it := c.view.Iterate(lo, hi, false)
	defer it.Close()
	for it.Next() {
		if !c.meta.owns(it.Key()) {
			continue
		}
		if c.limit <= 0 || c.size >= compareBytes {
			c.found.Next = slices.Clone(it.Key()[keyspaceSize:])
			return nil
		}
		c.limit--
		value, err := it.Value()
		if err != nil {
			return err
		}
		if err := look(it.Key(), value); err != nil {
			return err
		}
	}
	return it.Err()
}

// item looks for the entries that an item has to have.
func (c *comparison) item(key, record []byte) error {
	s, err := decodeRecord(record, c.region)
	if err != nil || !s.Exists {
		return err
	}
	c.found.Items++
	c.size += len(record)
	for i := range c.meta.Settings.Indexes {
		entry, err := s.indexEntry(c.ks, &c.meta.Settings.Indexes[i], key[sectionSize:])
		if err != nil {
			return err
		}
		if !storable(entry) {
			continue
		}
		if _, err = c.view.Get(entry); errors.Is(err, engine.ErrNotFound) {
			c.found.Missing = append(c.found.Missing, entry[sectionSize:])
		} else if err != nil {
			return err
		}
	}
	return nil
}

// entry looks whether the item of an entry has to have it.
func (c *comparison) entry(key, _ []byte) error {
	c.found.Entries++
	entry := slices.Clone(key[sectionSize:])
	d := c.meta.indexOf(entry)
	if d == nil {
		c.found.LeftOver = append(c.found.LeftOver, entry)
		return nil
	}
	itemOf := index.ItemKey(entry[indexIDSize:])
	record, err := c.view.Get(itemKey(c.ks, itemOf))
	if errors.Is(err, engine.ErrNotFound) {
		c.found.LeftOver = append(c.found.LeftOver, entry)
		return nil
	}
	if err != nil {
		return err
	}
	c.size += len(record)
	s, err := decodeRecord(record, c.region)
	if err != nil {
		return err
	}
	switch should, err := s.indexEntry(c.ks, d, itemOf); {
	case err != nil:
		return err
	case should == nil:
		c.found.LeftOver = append(c.found.LeftOver, entry)
	case !bytes.Equal(should, key):
		c.found.Stale = append(c.found.Stale, entry)
	}
	return nil
}
