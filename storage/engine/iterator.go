package engine

import (
	"bytes"
	"errors"

	"github.com/dgraph-io/badger/v4"
	"github.com/tidwall/btree"
)

// Iterate returns an iterator over the keys in [lo, hi), from the greatest down
// if reverse is set. A nil hi means no end.
func (v *View) Iterate(lo, hi []byte, reverse bool) *Iterator { return v.iterate(lo, hi, reverse, nil) }

// ErrSkipLimit ends an iterator of IterateBounded.
var ErrSkipLimit = errors.New("engine: the iterator has skipped too many deletions and old versions")

// IterateBounded is Iterate in ascending order, with a bound on its work. It ends with ErrSkipLimit
// rather than skip more than maxSkipped deletions and old versions. Their number depends on
// compactions, so peers reach the limit at different keys.
func (v *View) IterateBounded(lo, hi []byte, maxSkipped int) *Iterator {
	return v.iterate(lo, hi, false, &skipLimit{left: maxSkipped})
}

// skipLimit is the state of an iterator that skips Badger's deletions and old versions itself.
type skipLimit struct {
	left int
	// last is the key whose newest version base has reached most recently.
	last []byte
}

func (v *View) iterate(lo, hi []byte, reverse bool, limit *skipLimit) *Iterator {
	if v.closed {
		return &Iterator{err: ErrClosed}
	}
	if hi == nil {
		hi = []byte{reserved}
	}
	i := &Iterator{engine: v.engine, lo: lo, hi: hi, reverse: reverse, limit: limit}
	for _, l := range v.layers {
		c := newCursor(l)
		if c.seek(i); c.at != nil {
			i.cursors = append(i.cursors, c)
		}
	}
	// The prefix lets Badger leave out tables.
	opts := badger.IteratorOptions{Reverse: reverse, Prefix: lo[:commonPrefix(lo, hi)], AllVersions: limit != nil}
	i.base = v.txn.NewIterator(opts)
	i.err = v.discards.check(lo, hi)
	return i
}

func commonPrefix(a, b []byte) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

// Iterator walks over a range of keys. It begins before the first.
//
//	it := view.Iterate(lo, hi, false)
//	defer it.Close()
//	for it.Next() { … it.Key() … }
//	return it.Err()
//
// It merges Badger's iterator with a cursor in each layer that has anything
// in the range; mostly none has, and then it is Badger's alone.
type Iterator struct {
	engine  *Engine
	lo, hi  []byte
	reverse bool
	limit   *skipLimit // nil without one
	err     error

	base *badger.Iterator
	// inBase says that base stands at a key of the range.
	inBase  bool
	started bool
	cursors []*cursor // the newest layer first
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
	if len(i.cursors) == 0 {
		i.nextBase()
		return i.inBase
	}
	for i.step() && i.err == nil {
		if i.current == nil || !i.current.deleted {
			return true
		}
		if !i.maySkip() {
			break
		}
	}
	return false
}

// maySkip counts a deletion or an old version, and ends the iteration at the limit.
func (i *Iterator) maySkip() bool {
	if i.limit == nil {
		return true
	}
	if i.limit.left--; i.limit.left < 0 {
		i.err, i.inBase = ErrSkipLimit, false
	}
	return i.err == nil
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
	for _, c := range i.cursors {
		switch {
		case c.at == nil:
		case i.current == nil,
			i.reverse && c.at.key > i.current.key,
			!i.reverse && c.at.key < i.current.key:
			i.current = c.at
		}
	}
	if i.current != nil && i.inBase {
		key := i.base.Item().Key()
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
	if i.inBase && string(i.base.Item().Key()) == i.current.key {
		i.nextBase()
	}
	for _, c := range i.cursors {
		if c.at != nil && c.at.key == i.current.key {
			c.next(i)
		}
	}
}

// nextBase moves base to the newest version of the next key that is not deleted.
func (i *Iterator) nextBase() {
	for i.stepBase(); i.limit != nil && i.inBase; i.stepBase() {
		if item := i.base.Item(); !bytes.Equal(item.Key(), i.limit.last) {
			if i.limit.last = item.KeyCopy(i.limit.last); !item.IsDeletedOrExpired() {
				return
			}
		}
		if !i.maySkip() {
			return
		}
	}
}

func (i *Iterator) stepBase() {
	switch {
	case !i.started && i.reverse:
		i.err = i.engine.guard.Read(i.hi, i.seekBase)
	case !i.started:
		i.err = i.engine.guard.Read(i.lo, i.seekBase)
	case i.inBase:
		i.err = i.engine.guard.Read(nil, i.base.Next)
	}
	i.started = true
	i.inBase = i.err == nil && i.base.Valid()
	if !i.inBase {
		return
	}
	key := i.base.Item().Key()
	if i.reverse {
		i.inBase = bytes.Compare(key, i.lo) >= 0
	} else {
		i.inBase = bytes.Compare(key, i.hi) < 0
	}
}

// seekBase finds the first key. In reverse, Badger looks for a key up to and
// including the one given, so that hi itself must be passed over.
func (i *Iterator) seekBase() {
	if !i.reverse {
		i.base.Seek(i.lo)
		return
	}
	i.base.Seek(i.hi)
	if i.base.Valid() && bytes.Equal(i.base.Item().Key(), i.hi) {
		i.base.Next()
	}
}

// Key is the current key. It is valid until the next call of Next.
func (i *Iterator) Key() []byte {
	if i.current == nil {
		return i.base.Item().Key()
	}
	i.key = append(i.key[:0], i.current.key...)
	return i.key
}

// Value is the current value. It is valid until the next call of Next.
func (i *Iterator) Value() ([]byte, error) {
	if i.current != nil {
		return i.current.value, nil
	}
	value, err := i.engine.valueOf("engine.Iterate", i.base.Item())
	return value, i.engine.observe(err)
}

// Err is what ended the iteration early, nil if nothing did.
func (i *Iterator) Err() error { return i.err }

// Close ends the iteration.
func (i *Iterator) Close() {
	if i.base != nil {
		i.base.Close()
	}
}

// cursor walks over the part of a layer that is in an iterator's range.
type cursor struct {
	layer *layer
	iter  slotIterator
	at    *write // nil after the last
}

func newCursor(l *layer) *cursor {
	var c struct { // one allocation
		cursor cursor
		iter   btree.IterG[*slot]
	}
	c.iter.Init(asBTree(l.order), false)
	c.cursor = cursor{layer: l, iter: &c.iter}
	return &c.cursor
}

// seek finds the first write.
func (c *cursor) seek(i *Iterator) {
	if !i.reverse {
		c.settle(c.iter.Seek(&slot{key: string(i.lo)}), i)
		return
	}
	if c.iter.Seek(&slot{key: string(i.hi)}) {
		c.settle(c.iter.Prev(), i)
	} else {
		c.settle(c.iter.Last(), i)
	}
}

func (c *cursor) next(i *Iterator) {
	if i.reverse {
		c.settle(c.iter.Prev(), i)
	} else {
		c.settle(c.iter.Next(), i)
	}
}

// settle sets at if the tree's iterator stands at a key of the range.
func (c *cursor) settle(found bool, i *Iterator) {
	c.at = nil
	if !found {
		return
	}
	s := c.iter.Item()
	if i.reverse && s.key >= string(i.lo) || !i.reverse && s.key < string(i.hi) {
		c.at = c.layer.at(s)
	}
}
