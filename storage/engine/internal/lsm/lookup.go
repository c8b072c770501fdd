package lsm

import (
	"bytes"
	"sort"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// Get returns the newest version of a key up to ts, unless that is a deletion. The value is the caller's.
func (t *Tree) Get(key []byte, ts uint64) (value []byte, userMeta byte, found bool, err error) {
	v, err := t.newest(key, ts)
	return v.Value, v.UserMeta, v.Version > 0 && v.Meta&deletion == 0, err
}

// newest returns version 0 if there is none. It skips the SSTables whose versions are all older than one
// that it has found.
func (t *Tree) newest(key []byte, ts uint64) (_ y.ValueStruct, err error) {
	l := lookup{key: y.KeyWithTs(key, ts), hash: y.Hash(key), cursor: t.newCursor(nil, &err)}
	defer l.cursor.Close()
	// Versions only move down, so a flush or compaction cannot hide one from a search in this order.
	t.memtable.search(&l)
	for level := 0; level < len(t.levels) && err == nil; level++ {
		t.searchLevel(level, &l)
	}
	return l.newest, err
}

type lookup struct {
	key    []byte // with the timestamp
	hash   uint32
	cursor *cursor
	newest y.ValueStruct
}

func (l *lookup) consider(v y.ValueStruct) {
	if v.Version > l.newest.Version {
		l.newest = v
		l.newest.Value = bytes.Clone(v.Value)
	}
}

// searchLevel reads blocks without the level's lock, because they may come from the disk.
func (t *Tree) searchLevel(level int, l *lookup) {
	for _, single := range t.candidates(make([][]*table.Table, 0, 8), level, l) {
		if c := l.cursor; single[0].MaxVersion() > l.newest.Version {
			c.tables = single
			if c.Seek(l.key); c.Valid() && y.SameKey(l.key, c.Key()) {
				v := c.Value()
				v.Version = y.ParseTs(c.Key())
				l.consider(v)
			}
		}
		t.release(single...)
	}
}

// candidates appends the SSTables of a level that may have a newer version, each as a slice for a cursor.
// The caller must release them.
func (t *Tree) candidates(dst [][]*table.Table, level int, l *lookup) [][]*table.Table {
	t.levels[level].mu.RLock()
	defer t.levels[level].mu.RUnlock()
	tables := *t.levels[level].tables
	if level > 0 {
		i := sort.Search(len(tables), func(i int) bool { return y.CompareKeys(tables[i].Biggest(), l.key) >= 0 })
		tables = tables[i:min(i+1, len(tables))]
	}
	for i := len(tables) - 1; i >= 0; i-- { // in level 0, the last is usually the newest
		if tables[i].MaxVersion() <= l.newest.Version {
			continue
		}
		r, err := t.reader(tables[i])
		if !l.cursor.check(err) {
			break
		}
		if may, err := r.mayContain(&l.cursor.indexBuffer, l.hash); l.cursor.check(err) && may {
			tables[i].IncrRef()
			dst = append(dst, tables[i:i+1])
		}
	}
	return dst
}

func (m *memtable) search(l *lookup) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	l.consider(m.list().Get(l.key))
}
