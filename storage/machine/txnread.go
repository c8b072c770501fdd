package machine

import (
	"bytes"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Unfinished is a transaction that was committed at Key, while Others may still be locked.
type Unfinished struct {
	Key    []byte
	ID     command.TxnID
	Others []command.ItemRef
	// Millis is the commit time, or 0 if the transaction committed below command.VersionCommitTimes.
	Millis int64
}

// lockCount lets reads skip the lock lookup. The low 32 bits are an upper bound on the number of
// locks. The high 32 bits count updates.
type lockCount struct{ atomic.Uint64 }

func (c *lockCount) set(n int) { c.Store((c.Load()>>32+1)<<32 | uint64(uint32(n))) }

func (c *lockCount) nonzero() bool { return uint32(c.Load()) != 0 }

// Locked reports whether the partition takes part in an unfinished two-phase commit.
func (p *Partition) Locked() bool { return p.locked.nonzero() || p.undone.Load() > 0 }

// lockOf returns an item's lock, or nil.
func (p *Partition) lockOf(key []byte, get func([]byte) ([]byte, error)) (*layout.Lock, error) {
	record, err := get(layout.LockKey(p.ks, key))
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, p.readError(err)
	}
	i, err := decodeIntent(record)
	if err != nil {
		return nil, err
	}
	return &layout.Lock{Key: key, ID: i.id, Primary: i.primary}, nil
}

// unlocked reports whether the partition has had no locks since before was loaded from p.locked. A
// view opened in between then contains none.
func (p *Partition) unlocked(before uint64) bool {
	return uint32(before) == 0 && p.locked.Load() == before
}

// locksOf returns the locks in a page's range. For an index page it returns all locks, because a
// transaction may move any item into the range.
func (p *Partition) locksOf(view *engine.View, r *PageRequest, page *Page) ([]layout.Lock, error) {
	m := p.meta.Load()
	lo, hi := layout.SectionRange(p.ks, layout.Locks, m)
	if r.Index == 0 { // each finished transaction leaves deletions in the rest of the section
		from, to := pageRange(r, page)
		if key := layout.LockKey(p.ks, from); bytes.Compare(key, lo) > 0 {
			lo = key
		}
		if key := layout.LockKey(p.ks, to); to != nil && bytes.Compare(key, hi) < 0 {
			hi = key
		}
	}
	it := view.Iterate(lo, hi, false)
	defer it.Close()
	var found []layout.Lock
	for it.Next() {
		value, err := it.Value()
		if err != nil {
			return nil, err
		}
		i, err := decodeIntent(slices.Clone(value))
		if err != nil {
			return nil, err
		}
		found = append(found, layout.Lock{Key: slices.Clone(it.Key()[layout.PrefixSize:]), ID: i.id, Primary: i.primary})
	}
	return found, it.Err()
}

// pageRange returns the range that a page has read. A nil hi is no bound.
func pageRange(r *PageRequest, page *Page) (lo, hi []byte) {
	switch {
	case !page.More:
		return r.Lo, r.Hi
	case r.Reverse:
		return page.Last, r.Hi
	}
	return r.Lo, append(slices.Clone(page.Last), 0)
}

// Abandoned returns the locks and commit records of unfinished transactions that began before
// beforeMillis.
func (p *Partition) Abandoned(beforeMillis int64) (held []layout.Lock, decided []Unfinished, err error) {
	if err := p.usable(); err != nil {
		return nil, nil, err
	}
	view := p.engine.View()
	defer view.Close()
	m := p.meta.Load()
	all, err := p.locksOf(view, &PageRequest{}, &Page{})
	if err != nil {
		return nil, nil, p.readError(err)
	}
	held = slices.DeleteFunc(all, func(l layout.Lock) bool { return l.ID.Millis() >= beforeMillis })
	err = layout.VisitSection(view, p.ks, layout.CommitRecords, m, func(key, value []byte) error {
		if isCloseMarker(key) {
			return nil
		}
		u := Unfinished{Key: slices.Clone(key[1 : len(key)-len(command.TxnID{})])}
		copy(u.ID[:], key[len(key)-len(u.ID):])
		if u.ID.Millis() >= beforeMillis {
			return nil
		}
		record, err := decodeCommitRecord(value)
		u.Others, u.Millis = record.others, record.millis
		decided = append(decided, u)
		return err
	})
	if err != nil {
		return nil, nil, p.readError(err)
	}
	return held, decided, p.usable()
}
