package machine

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
)

// indexed reports whether the partition keeps indexes.
func (m *Meta) indexed() bool { return m.Settings != nil && len(m.Settings.Indexes) > 0 }

// reindex moves the entries of an item from one state to another, and with count set its
// share of the counts.
func (a *applier) reindex(key []byte, from, to *Stored, count bool) error {
	for i := range a.meta.Settings.Indexes {
		d := &a.meta.Settings.Indexes[i]
		old, err := from.indexEntry(a.p.ks, d, key)
		if err != nil {
			return err
		}
		next, err := to.indexEntry(a.p.ks, d, key)
		if err != nil {
			return err
		}
		if count && a.meta.Counts.counts(i, key) {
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
		moved := string(old) != string(next)
		if !moved && a.meta.Settings.Noted {
			continue // else the item may be older than the index
		}
		if moved && storable(old) && !a.faults.LeaveEntries {
			a.batch.Delete(old)
		}
		if storable(next) {
			a.batch.Put(next)
		}
	}
	return nil
}

// indexable refuses an updated item that an index cannot take. Items that are put were
// checked before.
func (a *applier) indexable(it item.Encoded, size int, before item.Encoded) error {
	if !a.meta.indexed() {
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

// entryOf is the key of an item in an index whatever its size, nil if the item has none.
func entryOf(ks Keyspace, d *index.Definition, it item.Encoded, key []byte) ([]byte, error) {
	if it == nil {
		return nil, nil
	}
	entry, ok, err := d.Entry(indexKey(ks, d.ID, nil), it, key)
	if !ok {
		return nil, err
	}
	return entry, nil
}

func indexKey(ks Keyspace, id uint16, entry []byte) []byte {
	k := binary.BigEndian.AppendUint16(appendSection(make([]byte, 0, 128), ks, sectionIndexes), id)
	return append(k, entry...)
}

// reindexEntry puts an entry where its item has to have one, and removes it elsewhere.
func (a *applier) reindexEntry(entry []byte, res *command.Result) error {
	if len(entry) < indexIDSize || sectionSize+len(entry) > engine.MaxKeySize {
		res.Err = storage.Validationf("an index entry of %d bytes", len(entry))
		return nil
	}
	at := append(appendSection(nil, a.p.ks, sectionIndexes), entry...)
	if !a.meta.owns(at) {
		res.Err = errWrongPartition()
		return nil
	}
	right := false
	if d := a.meta.indexOf(entry); d != nil {
		key := index.ItemKey(entry[indexIDSize:])
		s, err := a.stored(key)
		if err != nil {
			return err
		}
		should, err := s.indexEntry(a.p.ks, d, key)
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

// indexOf is the index that an entry is of, nil if there is none.
func (m *Meta) indexOf(entry []byte) *index.Definition {
	if len(entry) < indexIDSize {
		return nil
	}
	return m.index(binary.BigEndian.Uint16(entry))
}

// index is the definition of an index, nil if there is none.
func (m *Meta) index(id uint16) *index.Definition {
	if m.Settings == nil {
		return nil
	}
	if i := slices.IndexFunc(m.Settings.Indexes, func(d index.Definition) bool { return d.ID == id }); i >= 0 {
		return &m.Settings.Indexes[i]
	}
	return nil
}

// indexIDSize is the length of an index's id.
const indexIDSize = 2

// scanIndex fills a page from an index.
func (p *Partition) scanIndex(view *engine.View, r *PageRequest, b *pageBuilder) error {
	m := p.meta.Load()
	if d := m.index(r.Index); d == nil || d.Building {
		return storage.Errorf(storage.Unavailable, "the partition has not built index %d yet", r.Index)
	}
	lo, hi := indexKey(p.ks, r.Index, r.Lo), indexKey(p.ks, r.Index, r.Hi)
	if len(r.Hi) == 0 {
		hi = after(hi)
	}
	it := view.Iterate(lo, hi, r.Reverse)
	defer it.Close()
	for !b.page.More && it.Next() {
		if !m.owns(it.Key()) {
			continue
		}
		entry := it.Key()[sectionSize+indexIDSize:]
		s, err := p.indexedItem(view, entry, r)
		if err != nil {
			return err
		}
		if err := b.add(entry, &s); err != nil {
			return err
		}
	}
	return p.iterated(it)
}

// indexedItem is the item of an index entry, as far as the index shows it.
func (p *Partition) indexedItem(view *engine.View, entry []byte, r *PageRequest) (Stored, error) {
	record, err := view.Get(itemKey(p.ks, index.ItemKey(entry)))
	if err != nil {
		return Stored{}, p.readError(fmt.Errorf("the item of an entry of index %d: %w", r.Index, err))
	}
	s, err := decodeRecord(record, p.region)
	if err != nil || r.View == nil {
		return s, err
	}
	if s.Item, err = r.View.Apply(s.Item); err != nil {
		return Stored{}, err
	}
	s.Size, err = s.Item.Size()
	return s, err
}

// Strays returns entries of indexes that the partition has no more, for Reindex, at most
// limit of them.
func (p *Partition) Strays(limit int) ([][]byte, error) {
	if err := p.usable(); err != nil {
		return nil, err
	}
	m := p.meta.Load()
	view := p.engine.View()
	defer view.Close()
	var strays [][]byte
	// Between the ids that are in use, there is nothing else to look for.
	next := appendSection(nil, p.ks, sectionIndexes)
	end := after(next)
	for _, id := range append(m.indexIDs(), 1<<16) {
		hi := end
		if id < 1<<16 {
			hi = indexKey(p.ks, uint16(id), nil)
		}
		if err := collect(view, next, hi, limit, m, &strays); err != nil {
			return nil, p.readError(err)
		}
		if id < 1<<16 {
			next = after(hi)
		}
	}
	return strays, p.usable()
}

// indexIDs is the ids of the partition's indexes, in order.
func (m *Meta) indexIDs() []int {
	var ids []int
	if m.Settings != nil {
		for _, d := range m.Settings.Indexes {
			ids = append(ids, int(d.ID))
		}
	}
	slices.Sort(ids)
	return ids
}

// collect appends the keys of a range, without their section, as long as there are fewer
// than limit.
func collect(view *engine.View, lo, hi []byte, limit int, m *Meta, keys *[][]byte) error {
	it := view.Iterate(lo, hi, false)
	defer it.Close()
	for len(*keys) < limit && it.Next() {
		if m.owns(it.Key()) {
			*keys = append(*keys, slices.Clone(it.Key()[sectionSize:]))
		}
	}
	return it.Err()
}
