package ann

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/storage/engine"
)

// Entry is the new state of a key.
type Entry struct {
	Key []byte
	// Vector is nil to remove the key.
	Vector []float32
	// Group partitions the index. A search looks at one group.
	Group uint64
	// Labels has a value for each filter, for Query.Match. Missing ones are 0.
	Labels []uint64
	// Ordered allows labels of more than 32 bits, and lets Query.Covers find the entry.
	Ordered bool
	// Stamp is the caller's fingerprint of the fields above.
	Stamp uint64
	// Size is what the entry adds to Stats.Size.
	Size int
}

// Update applies entries in order, and skips those whose Stamp and Size are unchanged. If an entry
// is invalid, nothing changes. After any other error, a prefix of the entries may have been applied.
// Update keeps no reference to its argument.
func (x *Index) Update(entries []Entry) error {
	for i := range entries {
		if err := x.checkEntry(&entries[i]); err != nil {
			return err
		}
	}
	return x.write(func(t *txn) error {
		for i := range entries {
			if err := t.update(&entries[i]); err != nil {
				return err
			}
			if err := t.commitIfLarge(); err != nil {
				return err
			}
		}
		return nil
	})
}

func (x *Index) checkEntry(e *Entry) error {
	if limit := engine.MaxKeySize - len(x.prefix) - 1 - labelKeyBytes; len(e.Key) > limit {
		return fmt.Errorf("vector index: a key has %d bytes, and the limit is %d", len(e.Key), limit)
	}
	if e.Vector == nil {
		return nil
	}
	if !e.Ordered && slices.ContainsFunc(e.Labels, func(label uint64) bool { return label > math.MaxUint32 }) {
		return errors.New("vector index: a label has more than 32 bits")
	}
	return x.config.check(e.Vector, e.Labels)
}

func (t *txn) update(e *Entry) error {
	key := string(e.Key)
	old, err := t.locate(key)
	if err != nil {
		return err
	}
	if old.list != 0 {
		if e.Vector != nil && old.stamp == e.Stamp && old.size == uint64(e.Size) {
			return nil
		}
		if err := t.deleteEntry(key, old); err != nil {
			return err
		}
	}
	if e.Vector == nil {
		return nil
	}
	return t.insertEntry(key, e)
}

func (t *txn) deleteEntry(key string, at locator) error {
	e, err := t.edit(at.list, 0)
	if err != nil {
		return err
	}
	g, err := t.group(e.group)
	if err != nil {
		return err
	}
	if g.root == 0 {
		return corrupt("the group of list %d is missing", e.id)
	}
	if err := t.unorder(g, e, key); err != nil {
		return err
	}
	if err := t.remove(e, key); err != nil {
		return err
	}
	t.setLocator(key, locator{})
	g.entries--
	t.state.entries--
	t.state.size -= at.size
	t.state.keyBytes -= uint64(len(key))
	t.state.changes += min(g.level, 1)
	return t.mergeIfSmall(g, e)
}

func (t *txn) insertEntry(key string, e *Entry) error {
	g, err := t.group(e.Group)
	if err != nil {
		return err
	}
	if g.root == 0 {
		g.root = t.create(e.Group, 0).id
		t.state.groups++
	}
	t.wide = t.config.Metric.widen(t.wide, e.Vector)
	r := quantize(t.wide)
	r.ref = ref{key: key, stamp: e.Stamp, size: int32(e.Size), ordered: e.Ordered && t.config.Filters > 0}
	r.labels = make([]uint64, t.config.Filters)
	if copy(r.labels, e.Labels); r.ordered {
		t.order(e.Group, g, &r)
	}
	g.entries++
	t.state.entries++
	t.state.size += uint64(e.Size)
	t.state.keyBytes += uint64(len(key))
	t.state.changes += min(g.level, 1)
	return t.place(g, 0, &r)
}

const (
	// A sweep begins after sweepMinChanges writes, if they are also half of the entries.
	sweepMinChanges = 2048
	// A step of a sweep refines at most sweepLists lists, and looks at sweepHeaders to find them.
	sweepLists   = 8
	sweepHeaders = 512
)

// Maintain does a bounded step of background work, and reports whether more is due. After many
// writes, it sweeps over the lists to move each centroid to the center of its rows, and each row to
// the nearest centroid. That only makes searches faster: Update keeps the lists balanced by itself.
func (x *Index) Maintain(ctx context.Context) (more bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	err = x.write(func(t *txn) error {
		m := &t.state
		if m.sweepAfter == m.sweepLast && m.sweepDue() {
			m.changes, m.sweepAfter, m.sweepLast = 0, 0, m.lastList
		}
		if m.sweepAfter == m.sweepLast {
			return nil
		}
		return t.sweep()
	})
	m := x.meta.Load()
	return err == nil && (m.sweepAfter != m.sweepLast || m.sweepDue()), err
}

func (m *meta) sweepDue() bool { return m.changes >= max(sweepMinChanges, m.entries/2) }

func (t *txn) sweep() error {
	type found struct{ id, level uint64 }
	var lists []found
	m := &t.state
	lo, hi := t.numberedKey(kindHeader, m.sweepAfter+1), t.numberedKey(kindHeader, m.sweepLast+1)
	after := m.sweepLast
	err := scan(t.engine, lo, hi, sweepHeaders, func(it *engine.Iterator) error {
		if len(lists) == sweepLists {
			return errStopScan
		}
		var h header
		if err := decodeCurrent(it, h.fields()); err != nil {
			return err
		}
		after = binary.BigEndian.Uint64(it.Key()[len(it.Key())-8:])
		if h.parent != 0 {
			lists = append(lists, found{after, h.level})
		}
		return nil
	})
	if err != nil && err != errStopScan {
		return err
	}
	for _, l := range lists {
		if err := t.refine(l.id, l.level); err != nil {
			return err
		}
		if err := t.commitIfLarge(); err != nil {
			return err
		}
	}
	m.sweepAfter, t.dirty = after, true
	return nil
}

var errStopScan = errors.New("enough keys were scanned")
