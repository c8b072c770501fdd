package lsm

import (
	"bytes"
	"math"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// Scan selects the versions up to Timestamp of the keys in [Lo, Hi). Hi is not empty.
type Scan struct {
	Lo, Hi    []byte
	Timestamp uint64
	Reverse   bool
}

// passed reports whether a key lies beyond the end of the scan.
func (s *Scan) passed(key []byte) bool {
	if s.Reverse {
		return bytes.Compare(key, s.Lo) < 0
	}
	return bytes.Compare(key, s.Hi) >= 0
}

// Iterator returns the entries of a Scan, including deletions. The versions of a key come newest first, or in
// reverse oldest first.
type Iterator interface {
	// Next returns nil at the end or with an error, and must not be called after that.
	Next() (*Entry, error)
	// Close must be called exactly once.
	Close()
}

type treeIterator struct {
	Scan
	tree    *Tree
	tables  []*table.Table
	merged  y.Iterator
	started bool
	entry   Entry
	err     error
}

// NewIterator keeps the memtable and the SSTables of its range until it is closed.
func (t *Tree) NewIterator(s Scan) Iterator {
	it := &treeIterator{Scan: s, tree: t, tables: make([]*table.Table, 0, 24)}
	// Versions only move down, so a flush or compaction cannot hide one from sources taken in this order.
	sources := append(make([]y.Iterator, 0, 24), t.memtable.iterate(s.Reverse))
	for n, l := range t.levels {
		l.mu.RLock()
		if tables := *l.tables; n > 0 {
			sources = it.appendSource(sources, tables)
		} else {
			for i := len(tables); i > 0; i-- {
				sources = it.appendSource(sources, tables[i-1:i])
			}
			t.noteLevel0Seeks(len(it.tables))
		}
		l.mu.RUnlock()
	}
	it.merged = table.NewMergeIterator(sources, s.Reverse)
	return it
}

func (it *treeIterator) appendSource(sources []y.Iterator, consecutive []*table.Table) []y.Iterator {
	tables := overlapping(consecutive, KeyRange{it.Lo, it.Hi})
	if len(tables) == 0 {
		return sources
	}
	for _, s := range tables {
		s.IncrRef()
	}
	it.tables = append(it.tables, tables...)
	c := it.tree.newCursor(tables, &it.err)
	if c.reverse = it.Reverse; !c.reverse {
		c.end = it.Hi
	}
	return append(sources, c)
}

func (it *treeIterator) Next() (*Entry, error) {
	switch {
	case it.started:
		it.merged.Next()
	case it.Reverse:
		it.merged.Seek(y.KeyWithTs(it.Hi, math.MaxUint64)) // before all its versions
	case len(it.Lo) == 0:
		it.merged.Rewind()
	default:
		it.merged.Seek(y.KeyWithTs(it.Lo, it.Timestamp))
	}
	for it.started = true; it.err == nil && it.merged.Valid() && !it.passed(y.ParseKey(it.merged.Key())); it.merged.Next() {
		if it.entry = newEntry(it.merged.Key(), it.merged.Value()); it.entry.Version <= it.Timestamp {
			return &it.entry, nil
		}
	}
	return nil, it.err
}

func (it *treeIterator) Close() {
	_ = it.merged.Close() // no source can fail to close
	it.tree.release(it.tables...)
}

func (m *memtable) iterate(reverse bool) y.Iterator {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.list().NewUniIterator(reverse)
}

type badgerIterator struct {
	Scan
	txn     *badger.Txn
	items   *badger.Iterator
	started bool
	entry   Entry
}

// NewBadgerIterator reads a store that has no Tree. It does not notice damage.
func NewBadgerIterator(db *badger.DB, s Scan) Iterator {
	txn := db.NewTransactionAt(s.Timestamp, false)
	// The prefix lets Badger leave out SSTables.
	opts := badger.IteratorOptions{Reverse: s.Reverse, Prefix: s.Lo[:sharedPrefix(s.Lo, s.Hi)], AllVersions: true}
	return &badgerIterator{Scan: s, txn: txn, items: txn.NewIterator(opts)}
}

func (it *badgerIterator) Next() (*Entry, error) {
	switch {
	case it.started:
		it.items.Next()
	case it.Reverse:
		for it.items.Seek(it.Hi); it.items.Valid() && bytes.Equal(it.items.Item().Key(), it.Hi); {
			it.items.Next()
		}
	default:
		it.items.Seek(it.Lo)
	}
	if it.started = true; !it.items.Valid() || it.passed(it.items.Item().Key()) {
		return nil, nil
	}
	item := it.items.Item()
	it.entry = Entry{Key: item.Key(), Version: item.Version(), UserMeta: item.UserMeta()}
	if item.IsDeletedOrExpired() {
		it.entry.meta = deletion
	} else if err := item.Value(func(v []byte) error { it.entry.Value = v; return nil }); err != nil {
		return nil, err
	}
	return &it.entry, nil
}

func (it *badgerIterator) Close() {
	it.items.Close()
	it.txn.Discard()
}
