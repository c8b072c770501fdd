package machine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// reindex updates an item's index entries from one state to another. count is set unless from only stands in
// for an item that is backfilled, and adjusts the index counts. It charges the index writes to meter, unless that is zero.
func (a *applier) reindex(key []byte, from, to *layout.Record, count bool, meter indexMeter) error {
	for i := range a.meta.Settings.Indexes {
		d := &a.meta.Settings.Indexes[i]
		old, err := indexEntry(from, a.p.ks, d, key)
		if err != nil {
			return err
		}
		next, err := indexEntry(to, a.p.ks, d, key)
		if err != nil {
			return err
		}
		if count && a.meta.Counts.Includes(i, key) {
			if old != nil {
				err = a.countItem(i, from.Item, from.Size, -1)
			}
			if next != nil && err == nil {
				err = a.countItem(i, to.Item, to.Size, +1)
			}
			if err != nil {
				return err
			}
		}
		if meter.res != nil {
			if err := meter.charge(d, from, to, old, next); err != nil {
				return err
			}
		}
		if d.Partitioned {
			a.dropEntry(old)
			continue
		}
		moved := string(old) != string(next)
		if !moved && a.meta.Settings.Backfilled {
			continue // during a backfill, an unchanged entry may not exist yet
		}
		if !moved {
			old = nil
		}
		a.moveEntry(old, next, count && a.meta.Settings.Backfilled)
	}
	return nil
}

// moveEntry replaces an index entry. Either may be nil. exact says that the old one exists and the next one does not.
func (a *applier) moveEntry(old, next []byte, exact bool) {
	switch {
	case !storable(old) || a.faults.LeaveEntries:
	case exact:
		a.batch.Remove(old, 0)
	default:
		a.batch.Delete(old)
	}
	switch {
	case !storable(next):
	case exact:
		a.batch.Insert(next)
	default:
		a.batch.Put(next)
	}
}

// checkIndexable rejects the result of an Update if an index key is invalid. The item of a Put is
// checked earlier.
func (a *applier) checkIndexable(it item.Encoded, size int, before item.Encoded) error {
	if !a.meta.HasIndexes() {
		return nil
	}
	it, before = a.narrow(it), a.narrow(before)
	for i := range a.meta.Settings.Indexes {
		if err := a.meta.Settings.Indexes[i].Check(it, before); err != nil {
			return err
		}
	}
	return a.checkIndexKeys(it, size, before)
}

// entryOf returns an item's key in an index, ignoring size limits, or nil if it is not indexed.
func entryOf(ks layout.Keyspace, d *index.Definition, it item.Encoded, key []byte) ([]byte, error) {
	if it == nil {
		return nil, nil
	}
	entry, ok, err := d.Entry(layout.IndexKey(ks, d.ID, nil), it, key)
	if !ok {
		return nil, err
	}
	return entry, nil
}

// reindexEntry repairs one index entry: it writes the entry if it matches the current item, and
// deletes it otherwise.
func (a *applier) reindexEntry(entry []byte, res *command.Result) error {
	if len(entry) < layout.IndexIDSize || layout.PrefixSize+len(entry) > engine.MaxKeySize {
		res.Err = storage.Validationf("an index entry of %d bytes", len(entry))
		return nil
	}
	at := append(layout.AppendSection(nil, a.p.ks, layout.Indexes), entry...)
	if !a.meta.Owns(at) {
		res.Err = errWrongPartition()
		return nil
	}
	right := false
	if d := indexOfEntry(&a.meta, entry); d != nil && !d.Partitioned {
		key := index.ItemKey(entry[layout.IndexIDSize:])
		s, err := a.stored(key)
		if err != nil {
			return err
		}
		should, err := indexEntry(&s, a.p.ks, d, key)
		if err != nil {
			return err
		}
		right = string(should) == string(at)
	}
	if right {
		a.batch.Put(at)
	} else {
		a.batch.Delete(at)
	}
	res.Applied = true
	return nil
}

// indexOfEntry returns the index that an entry belongs to, or nil if there is none.
func indexOfEntry(m *layout.Meta, entry []byte) *index.Definition {
	if len(entry) < layout.IndexIDSize {
		return nil
	}
	return m.Index(binary.BigEndian.Uint16(entry))
}

// indexedItem returns the projected item of an index entry.
func (p *Partition) indexedItem(view *engine.View, entry []byte, r *PageRequest) (layout.Record, error) {
	record, err := view.Get(layout.ItemKey(p.ks, index.ItemKey(entry)))
	if err != nil {
		return layout.Record{}, p.readError(fmt.Errorf("read the item for an entry of index %d: %w", r.Index, err))
	}
	s, err := layout.DecodeRecord(record, p.region)
	if err != nil || r.View == nil {
		return s, err
	}
	if s.Item, err = r.View.Apply(s.Item); err != nil {
		return layout.Record{}, err
	}
	s.Size, err = s.Item.Size()
	return s, err
}

// strayCursor is a key below which the partition has no entry of a deleted index, as long as its
// settings are of this epoch.
type strayCursor struct {
	epoch uint64
	key   []byte
}

// StaleIndexEntries returns up to limit entries of deleted or partitioned indexes, for Reindex to remove. It
// returns ErrScanIncomplete if it has found none yet, but there may be some.
func (p *Partition) StaleIndexEntries(limit int) ([][]byte, error) {
	m := p.meta.Load()
	if err := p.usable(); err != nil || m.Retired() || m.Emptied {
		return nil, err
	}
	view := p.engine.View()
	defer view.Close()
	var cursor strayCursor
	if m.Settings != nil {
		cursor.epoch = m.Settings.Epoch
	}
	if saved := p.strayCursor.Load(); saved != nil && saved.epoch == cursor.epoch {
		cursor = *saved
	}
	scan := ownedScan{view: view, meta: m, limit: limit, skips: p.skipLimit, garbage: p.garbageLimit}
	// Scan only the gaps between the IDs of live indexes.
	next := layout.AppendSection(nil, p.ks, layout.Indexes)
	end := layout.PrefixEnd(next)
	for _, id := range append(indexIDs(m), 1<<16) {
		hi := end
		if id < 1<<16 {
			hi = layout.IndexKey(p.ks, uint16(id), nil)
		}
		if bytes.Compare(next, cursor.key) < 0 {
			next = cursor.key
		}
		if err := scan.collect(next, hi, layout.PrefixSize); err != nil {
			return nil, p.readError(err)
		}
		if id < 1<<16 {
			next = layout.PrefixEnd(hi)
		}
	}
	// Starting over would pass all entries that earlier calls have had deleted.
	if scan.first != nil {
		p.strayCursor.Store(&strayCursor{epoch: cursor.epoch, key: scan.first})
	} else if scan.resume != nil {
		p.strayCursor.Store(&strayCursor{epoch: cursor.epoch, key: scan.resume})
		return nil, ErrScanIncomplete
	}
	return scan.keys, p.usable()
}

// indexIDs returns the IDs of the partition's co-located indexes, sorted.
func indexIDs(m *layout.Meta) []int {
	var ids []int
	if m.Settings != nil {
		for _, d := range m.Settings.Indexes {
			if !d.Partitioned {
				ids = append(ids, int(d.ID))
			}
		}
	}
	slices.Sort(ids)
	return ids
}

// ownedScan collects a partition's keys from a section that it shares with other partitions.
type ownedScan struct {
	view *engine.View
	meta *layout.Meta
	// limit bounds keys. skips is how many more keys of other partitions it may pass.
	limit, skips int
	// garbage is how many deletions and old versions it may pass in a range.
	garbage int
	keys    [][]byte
	// first is the first of keys, untrimmed. resume is set if skips or garbage ran out.
	first, resume []byte
}

// collect adds the keys in a range, without their first trim bytes.
func (s *ownedScan) collect(lo, hi []byte, trim int) error {
	it := s.view.IterateBounded(lo, hi, s.garbage)
	defer it.Close()
	for len(s.keys) < s.limit && s.resume == nil && it.Next() {
		switch {
		case s.meta.Owns(it.Key()):
			if s.first == nil {
				s.first = slices.Clone(it.Key())
			}
			s.keys = append(s.keys, slices.Clone(it.Key()[trim:]))
		case s.skips > 0:
			s.skips--
		default:
			s.resume = slices.Clone(it.Key())
		}
	}
	if atGarbageLimit(it) {
		s.resume = resumeKey(it)
		return nil
	}
	return it.Err()
}
