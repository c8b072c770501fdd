package lsm

import (
	"bytes"
	"sort"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// Get returns the newest version of a key up to ts, unless that is a deletion. The value is the caller's.
//
// Badger's own lookup reads a block of every SSTable that has some version of the key. This one skips
// those whose versions are all older than one that it has found, and probes each Bloom filter once.
func (g *Guard) Get(key []byte, ts uint64) (value []byte, userMeta byte, found bool, err error) {
	l := lookup{key: y.KeyWithTs(key, ts), hash: y.Hash(key)}
	// Versions only move down, so a flush or compaction cannot hide one from a search in this order.
	g.memtable.search(&l)
	err = g.Read(nil, func() {
		for level := range g.levels {
			g.searchLevel(level, &l)
		}
	})
	return l.newest.Value, l.newest.UserMeta, l.newest.Version > 0 && l.newest.Meta&deletion == 0, err
}

// deletion is Badger's flag for a version without a value.
const deletion = 1 << 0

type lookup struct {
	key    []byte // with the timestamp
	hash   uint32
	newest y.ValueStruct
}

func (l *lookup) consider(v y.ValueStruct) {
	if v.Version > l.newest.Version {
		l.newest = v
		l.newest.Value = bytes.Clone(v.Value)
	}
}

// searchLevel reads blocks without the level's lock, because they may come from the disk.
func (g *Guard) searchLevel(level int, l *lookup) {
	tables, err := g.candidates(make([]*table.Table, 0, 8), level, l)
	defer func() {
		for _, t := range tables {
			release(t)
		}
	}()
	if err != nil {
		panic(abortedRead{err})
	}
	for _, t := range tables {
		if t.MaxVersion() > l.newest.Version {
			l.searchTable(t)
		}
	}
}

// candidates appends the SSTables of a level that may have a newer version. The caller must release them.
func (g *Guard) candidates(dst []*table.Table, level int, l *lookup) ([]*table.Table, error) {
	g.levels[level].mu.RLock()
	defer g.levels[level].mu.RUnlock()
	tables := *g.levels[level].tables
	if level > 0 {
		i := sort.Search(len(tables), func(i int) bool { return y.CompareKeys(tables[i].Biggest(), l.key) >= 0 })
		tables = tables[i:min(i+1, len(tables))]
	}
	for i := len(tables) - 1; i >= 0; i-- { // in level 0, the last is usually the newest
		if tables[i].MaxVersion() <= l.newest.Version {
			continue
		}
		t, err := g.mapped(tables[i])
		if err != nil {
			return dst, err
		}
		if mayContain, err := t.checkFilter(l.hash); err != nil {
			return dst, err
		} else if mayContain {
			tables[i].IncrRef()
			dst = append(dst, tables[i])
		}
	}
	return dst, nil
}

func (l *lookup) searchTable(t *table.Table) {
	it := t.NewIterator(table.NOCACHE)
	defer it.Close()
	if it.Seek(l.key); it.Valid() && y.SameKey(l.key, it.Key()) {
		v := it.Value()
		v.Version = y.ParseTs(it.Key())
		l.consider(v)
	}
}

func (m *memtable) search(l *lookup) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	l.consider(m.list().Get(l.key))
}
