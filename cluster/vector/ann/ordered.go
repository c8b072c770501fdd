package ann

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/storage/engine"
)

// This file orders entries by their labels, so that a search for rare labels need not test every list.

const (
	// A search uses the order if it yields at most one in rareShare entries of the group, or minRare.
	// Locating more entries takes longer than testing the labels of all.
	rareShare = 512
	minRare   = 128
	// seekCost is how many records can be read in the time that it takes to find the first of a range.
	seekCost = 4
	// maxCovers bounds the covers that one search tries.
	maxCovers = 4
)

// Range is the entries whose label of a filter is between Lo and Hi, which are included. Lo is not 0.
type Range struct {
	Filter int
	Lo, Hi uint64
}

// Cover is a union of ranges that includes every entry which a query matches.
type Cover []Range

// labelKeyBytes is the size of a label record's key between its kind and the entry's key.
const labelKeyBytes = 8 + 1 + 8

func (x *Index) labelKey(group uint64, filter int, label uint64) []byte {
	return binary.BigEndian.AppendUint64(append(x.numberedKey(kindLabel, group), byte(filter)), label)
}

// order adds the label records of a new entry.
func (t *txn) order(id uint64, g *group, r *row) {
	g.ordered++
	for filter, label := range r.labels {
		if label != 0 {
			key := append(t.labelKey(id, filter, label), r.key...)
			t.put(key, nil)
			t.state.labelBytes += uint64(len(key) + checksumBytes)
		}
	}
}

// unorder deletes the label records of an entry of a list, if it has any.
func (t *txn) unorder(g *group, e *edit, entry string) error {
	if g.ordered == 0 {
		return nil
	}
	r, err := t.rowOf(e, entry)
	if err != nil || !r.ordered {
		return err
	}
	g.ordered--
	for filter, label := range r.labels {
		if label != 0 {
			key := append(t.labelKey(e.group, filter, label), entry...)
			t.batch.Delete(key)
			t.state.labelBytes -= uint64(len(key) + checksumBytes)
		}
	}
	return nil
}

// rowOf returns the row of an entry. It avoids reading the rest of a list that is not cached.
func (t *txn) rowOf(e *edit, entry string) (row, error) {
	if _, changed := t.locators[entry]; e.list == nil && !changed {
		key := t.rowKey(e.id, entry)
		value, err := t.engine.Get(key)
		if err != nil {
			return row{}, missing(err, "a row")
		}
		r := row{code: make([]int8, t.config.Dimensions), labels: make([]uint64, t.config.Filters)}
		err = decodeRow(key, value, 0, &r)
		return r, err
	}
	l, err := t.read(e.id)
	if err != nil {
		return row{}, err
	}
	i := l.find(entry)
	if i < 0 {
		return row{}, corrupt("list %d lacks a row", e.id)
	}
	return l.row(i), nil
}

// rareEntries returns the sorted keys in the first of the query's covers that has few entries.
func (x *Index) rareEntries(view *engine.View, q *Query, g *group) (keys []string, found bool, err error) {
	if g.entries <= exactEntries || g.ordered != g.entries {
		return nil, false, nil
	}
	for _, cover := range q.Covers[:min(len(q.Covers), maxCovers)] {
		limit := int(max(g.entries/rareShare, minRare)) - seekCost*len(cover)
		keys = keys[:0]
		for i := 0; i < len(cover) && len(keys) <= limit; i++ {
			if keys, err = x.appendRange(keys, view, q.Group, cover[i], limit+1); err != nil {
				return nil, false, err
			}
		}
		if len(keys) <= limit {
			slices.Sort(keys)
			return slices.Compact(keys), true, nil
		}
	}
	return nil, false, nil
}

// appendRange appends the keys of a range's entries, until keys has the length limit.
func (x *Index) appendRange(keys []string, view *engine.View, group uint64, r Range, limit int) ([]string, error) {
	if r.Lo > r.Hi {
		return keys, nil
	}
	lo := x.labelKey(group, r.Filter, r.Lo)
	it := view.Iterate(lo, prefixEnd(x.labelKey(group, r.Filter, r.Hi)), false)
	defer it.Close()
	for len(keys) < limit && it.Next() {
		if err := decodeCurrent(it, nil); err != nil {
			return nil, err
		}
		keys = append(keys, string(it.Key()[len(lo):]))
	}
	return keys, it.Err()
}

// runAmong searches exactly among some entries.
func (s *search) runAmong(from *snapshot, keys []string) error {
	if len(keys) <= s.query.K {
		return s.visitAll(keys)
	}
	lists := make([]uint64, len(keys))
	for i, key := range keys {
		var at locator
		if found, err := getFields(from.view, from.index.locatorKey(key), at.fields()); err != nil {
			return err
		} else if !found {
			return corrupt("a label belongs to no entry")
		}
		lists[i] = at.list
	}
	slices.Sort(lists)
	s.closest = append(s.closest, math.Inf(1))
	for _, id := range slices.Compact(lists) {
		if err := s.ctx.Err(); err != nil || s.stopped {
			return err
		}
		l, err := from.read(id)
		if err != nil {
			return err
		}
		if s.scan(l); s.pendingBytes > maxPendingBytes {
			if err := s.verify(); err != nil {
				return err
			}
		}
	}
	return s.verify()
}

// visitAll proposes entries without comparing their codes, because none could be ruled out.
func (s *search) visitAll(keys []string) error {
	for _, key := range keys {
		if err := s.ctx.Err(); err != nil || s.stopped {
			return err
		}
		if s.accepts(&ref{key: key}) {
			_, more := s.visit(Candidate{[]byte(key), math.Inf(-1)})
			s.stopped = !more
		}
	}
	return nil
}
