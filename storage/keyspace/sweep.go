package keyspace

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// garbage identifies the data of a removed peer or an incomplete snapshot: a whole keyspace, or one
// group's keys in a shared keyspace.
type garbage struct {
	keyspace layout.Keyspace
	group    uint64 // 0 for the whole keyspace
	// itemsOnly restricts it to the item data of an emptied partition, whose peer remains.
	itemsOnly bool
}

// key returns the registry key that records d.
func (d garbage) key() []byte {
	if d.group == 0 {
		return registryKey(registryGarbage, uint64(d.keyspace))
	}
	key := registryKey(registryGarbage, uint64(d.keyspace), d.group)
	if d.itemsOnly {
		key = append(key, layout.Items)
	}
	return key
}

// garbageOf returns what must be deleted when a peer leaves its keyspace. It reads nothing, because the
// keyspace may be damaged. The caller holds the lock.
func (r *Registry) garbageOf(p Peer) garbage {
	for _, other := range r.mu.peers {
		if other.Keyspace == p.Keyspace && other.Group != p.Group {
			return garbage{keyspace: p.Keyspace, group: p.Group}
		}
	}
	return garbage{keyspace: p.Keyspace}
}

// span is a key range: lo ≤ key < hi. If owner is set, only the keys that it owns are included.
type span struct {
	lo, hi []byte
	owner  *layout.Meta
}

// spans returns the key ranges of d in order. They exclude a group's Meta, which defines the ranges
// and is therefore deleted last.
func (d garbage) spans(view *engine.View) ([]span, error) {
	if d.group == 0 {
		return []span{{lo: layout.KeyspacePrefix(d.keyspace), hi: layout.KeyspacePrefix(d.keyspace + 1)}}, nil
	}
	m, err := layout.ReadMeta(view, d.keyspace, d.group)
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	sections := layout.ReplicatedSections()
	if d.itemsOnly {
		sections = slices.DeleteFunc(sections, func(section byte) bool { return !m.Emptied || !layout.HoldsItemData(section) })
	}
	m.Emptied = false // for the ranges that the items had
	all := make([]span, len(sections))
	for i, section := range sections {
		all[i].owner = &m
		all[i].lo, all[i].hi = layout.SectionRange(d.keyspace, section, &m)
	}
	slices.SortFunc(all, func(a, b span) int { return bytes.Compare(a.lo, b.lo) })
	return all, nil
}

// Sweep deletes up to limit garbage keys in one commit and reports whether more remain. The
// registry's owner calls it repeatedly, with pauses. A partition must be closed before its data
// becomes garbage.
func (r *Registry) Sweep(limit int) (more bool, err error) {
	d, start, ok := r.nextGarbage()
	if !ok {
		return false, nil
	}
	view := r.engine.View()
	defer view.Close()
	spans, err := d.spans(view)
	if err != nil {
		return true, err
	}
	var b engine.Batch
	step := sweepStep{view: view, batch: &b, next: start, deletions: limit, skips: sweepSkips * limit}
	for _, s := range spans {
		if err := step.sweep(s); err != nil {
			return true, err
		}
	}
	gone := !step.exhausted()
	if gone {
		if d.group != 0 && !d.itemsOnly {
			b.Delete(layout.MetaKey(d.keyspace, d.group))
		}
		b.Delete(d.key())
	}
	if err := r.engine.Commit(&b); err != nil {
		return true, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if gone {
		delete(r.mu.garbage, d)
		delete(r.mu.dropped, d)
		delete(r.mu.received, d.keyspace)
	} else {
		r.mu.garbage[d] = step.next
	}
	return len(r.mu.garbage) > len(r.mu.installing), nil
}

// sweepSkips is how many keys of other groups a Sweep may pass for each key that it may delete.
const sweepSkips = 16

// sweepStep is the state of one Sweep call.
type sweepStep struct {
	view  *engine.View
	batch *engine.Batch
	// next is the resume key. deletions and skips are the remaining budget.
	next             []byte
	deletions, skips int
}

func (w *sweepStep) exhausted() bool { return w.deletions <= 0 || w.skips <= 0 }

// sweep deletes the keys of a span from w.next on, until the budget is used up.
func (w *sweepStep) sweep(s span) error {
	if w.exhausted() || bytes.Compare(w.next, s.hi) >= 0 {
		return nil
	}
	if bytes.Compare(w.next, s.lo) < 0 {
		w.next = s.lo
	}
	it := w.view.Iterate(w.next, s.hi, false)
	defer it.Close()
	for !w.exhausted() && it.Next() {
		w.next = append(slices.Clone(it.Key()), 0)
		if s.owner == nil || s.owner.Owns(it.Key()) {
			w.batch.Delete(it.Key())
			w.deletions--
		} else {
			w.skips--
		}
	}
	return it.Err()
}

// nextGarbage returns what to sweep next and its resume key.
func (r *Registry) nextGarbage() (garbage, []byte, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	inOrder := func(a, b garbage) int {
		if order := cmp.Or(cmp.Compare(a.keyspace, b.keyspace), cmp.Compare(a.group, b.group)); order != 0 {
			return order
		}
		return bytes.Compare(a.key(), b.key())
	}
	for _, d := range slices.SortedFunc(maps.Keys(r.mu.garbage), inOrder) {
		if _, busy := r.mu.installing[d.keyspace]; !busy {
			return d, r.mu.garbage[d], true
		}
	}
	return garbage{}, nil, false
}
