package engine

import (
	"bytes"
	"errors"
	"math"

	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
	"github.com/roundtabledb/roundtable/storage/internal/miniature"
)

// Iterate returns an iterator over the keys in [lo, hi), from the greatest down
// if reverse is set. A nil hi means no end.
func (v *View) Iterate(lo, hi []byte, reverse bool) *Iterator {
	return v.IteratePage(lo, hi, reverse, math.MaxInt)
}

// ErrSkipLimit ends an iterator of IterateBounded or IteratePage.
var ErrSkipLimit = errors.New("engine: the iterator has skipped too many deletions and old versions")

// IterateBounded is IteratePage in ascending order.
func (v *View) IterateBounded(lo, hi []byte, maxSkipped int) *Iterator {
	return v.IteratePage(lo, hi, false, maxSkipped)
}

// IteratePage is Iterate with a bound on its work. It ends with ErrSkipLimit once it has skipped more than
// maxSkipped deletions and old versions, counted as in Skipped. Key is then the last key that it has
// returned or found deleted. There always is one, so a caller that resumes after it makes progress.
//
// The number of skips depends on compactions, so peers reach the limit at different keys.
func (v *View) IteratePage(lo, hi []byte, reverse bool, maxSkipped int) *Iterator {
	if v.closed {
		return &Iterator{err: ErrClosed}
	}
	if hi == nil {
		hi = []byte{reserved}
	}
	if bytes.Compare(lo, hi) >= 0 {
		return &Iterator{}
	}
	i := &Iterator{engine: v.engine, discards: v.discards, ts: v.ts, lo: lo, hi: hi, reverse: reverse, maxSkipped: maxSkipped}
	for n, l := range v.layers {
		if c := &i.cursors[n]; l.commits > 0 {
			c.layer = l
			c.seek(i)
		}
	}
	i.base = v.engine.scan(lsm.Scan{Lo: lo, Hi: hi, Timestamp: v.ts, Reverse: reverse})
	i.err = v.discards.check(lo, hi)
	return i
}

// scan iterates over the versions that have been flushed.
func (e *Engine) scan(s lsm.Scan) lsm.Iterator {
	if e.readsTree() {
		return e.tree.NewIterator(s)
	}
	return lsm.NewBadgerIterator(e.db, s)
}

// Iterator walks over a range of keys. It begins before the first.
//
//	it := view.Iterate(lo, hi, false)
//	defer it.Close()
//	for it.Next() { … it.Key() … }
//	return it.Err()
//
// It merges the flushed versions with a cursor in each layer.
type Iterator struct {
	engine   *Engine
	discards *discard
	ts       uint64
	lo, hi   []byte
	reverse  bool
	// skipped is the weight of the deletions and old versions.
	skipped, maxSkipped int
	run                 skipRun
	err                 error

	// base has the flushed versions. It stands at version, which is nil at its end.
	base    lsm.Iterator
	version *lsm.Entry
	// baseBytes is how much base has returned.
	baseBytes int
	// stored is a copy of the visible version of base's current key, if inBase. It may be a deletion.
	stored  lsm.Entry
	inBase  bool
	started bool
	cursors [2]cursor // the newest layer first
	// current is the write that the iterator stands at, nil if it stands where
	// base does.
	current *write
	key     []byte // memory for Key
}

// Next moves to the next key and reports whether there is one.
func (i *Iterator) Next() bool {
	if i.err != nil || i.base == nil {
		return false
	}
	for !i.started || i.skipped <= i.maxSkipped {
		switch {
		case !i.step() || i.err != nil:
			return false
		case i.current == nil && i.stored.Deleted():
			i.skipStored(weight(&i.stored), i.stored.Version)
		case i.current == nil || !i.current.deleted:
			if extra := weight(&i.stored) - 1; extra > 0 && i.hidesStored() {
				i.skipStored(extra, i.ts) // only its size makes the replaced version a cost
			}
			i.noteLive()
			return true
		case i.hidesStored():
			i.skipStored(1+weight(&i.stored), i.ts) // the deletion gets its version when it is flushed
		default:
			i.skipUnflushed()
		}
	}
	i.err = ErrSkipLimit
	return false
}

// hidesStored reports whether the iterator stands at a write in a delta that replaces a flushed version.
func (i *Iterator) hidesStored() bool {
	return i.current != nil && i.inBase && string(i.stored.Key) == i.current.key
}

// step moves to the next key that any source has, as the newest of them has
// it.
func (i *Iterator) step() bool {
	if !i.started {
		i.nextBase()
	} else {
		i.leave()
	}
	i.current = nil
	for n := range i.cursors {
		switch c := &i.cursors[n]; {
		case !c.valid:
		case i.current == nil,
			i.reverse && c.at.key > i.current.key,
			!i.reverse && c.at.key < i.current.key:
			i.current = &c.at
		}
	}
	if i.current != nil && i.inBase {
		key := i.stored.Key
		if i.reverse && string(key) > i.current.key || !i.reverse && string(key) < i.current.key {
			i.current = nil
		}
	}
	return i.current != nil || i.inBase
}

// leave moves every source on that stands at the current key.
func (i *Iterator) leave() {
	if i.current == nil {
		// No cursor stands there, or it would be current.
		i.nextBase()
		return
	}
	key := i.current.key // a cursor overwrites current when it moves
	if i.inBase && string(i.stored.Key) == key {
		i.nextBase()
	}
	for n := range i.cursors {
		if c := &i.cursors[n]; c.valid && c.at.key == key {
			c.next(i)
		}
	}
}

// nextBase moves base to the newest version of the next key.
func (i *Iterator) nextBase() {
	// In reverse, base is already past the current key, because its newest version came last.
	if !i.started || !i.reverse && i.inBase {
		i.started = true
		i.renewBase()
		i.stepBase()
	}
	if i.reverse {
		i.inBase = i.findBackward()
	} else {
		i.inBase = i.findForward()
	}
}

// renewBytes is how far an ascending iterator reads before it changes to the current SSTables.
var renewBytes = miniature.Size(4<<20, 16<<10)

// renewBase releases the SSTables that compactions have replaced. A long read under load, such as a snapshot's,
// would otherwise keep a second copy of its range on the disk. The current SSTables have all that its View sees,
// unless keys were discarded.
func (i *Iterator) renewBase() {
	if i.baseBytes < renewBytes {
		return
	}
	i.baseBytes = 0
	lo := append(bytes.Clone(i.stored.Key), 0)
	if bytes.Compare(lo, i.hi) >= 0 {
		return
	}
	other := i.engine.scan(lsm.Scan{Lo: lo, Hi: i.hi, Timestamp: i.ts})
	if i.discards.check(lo, i.hi) == nil {
		i.base, other = other, i.base
	}
	other.Close()
}

func (i *Iterator) findForward() bool {
	for ; i.version != nil; i.stepBase() {
		if !bytes.Equal(i.version.Key, i.stored.Key) {
			i.copyVersion()
			return true
		}
		i.skipStored(weight(i.version), i.stored.Version)
	}
	return false
}

func (i *Iterator) findBackward() bool {
	for i.version != nil {
		i.copyVersion()
		if i.stepBase(); i.version == nil || !bytes.Equal(i.version.Key, i.stored.Key) {
			return true
		}
		i.skipStored(weight(&i.stored), i.version.Version)
	}
	return false
}

// copyVersion keeps the current version, since Key and Value stay valid when base moves on or is closed.
func (i *Iterator) copyVersion() {
	key, value := append(i.stored.Key[:0], i.version.Key...), append(i.stored.Value[:0], i.version.Value...)
	i.stored = *i.version
	i.stored.Key, i.stored.Value = key, value
}

func (i *Iterator) stepBase() {
	var err error
	if i.version, err = i.base.Next(); err != nil {
		i.err = i.engine.observe(convert("engine.Iterate", err))
	} else if i.version != nil {
		i.baseBytes += len(i.version.Key) + len(i.version.Value)
	}
}

// Key is the current key. It is valid until the next call of Next.
func (i *Iterator) Key() []byte {
	if i.current == nil {
		return i.stored.Key
	}
	i.key = append(i.key[:0], i.current.key...)
	return i.key
}

// Value is the current value. It is valid until the next call of Next.
func (i *Iterator) Value() ([]byte, error) {
	if i.current != nil {
		return i.current.value, nil
	}
	value, err := i.engine.resolve(i.stored.Key, i.stored.Value, i.stored.UserMeta == pointerMeta)
	return value, i.engine.observe(convert("engine.Iterate", err))
}

// Skipped is the number of deletions and old versions that the iterator has passed. A large one counts as several.
func (i *Iterator) Skipped() int { return i.skipped }

// Err is what ended the iteration early, nil if nothing did.
func (i *Iterator) Err() error { return i.err }

// Close ends the iteration.
func (i *Iterator) Close() {
	if i.base != nil {
		i.endRun()
		i.base.Close()
		i.base = nil
	}
}
