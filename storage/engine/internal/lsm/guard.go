package lsm

import (
	"bytes"
	"fmt"
	"runtime/debug"
	"sort"
	"sync"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/internal/diskread"
)

// Guard checks what an open Badger reads of its SSTables. Badger asks its block cache before it reads
// any block, in lookups, iterators and compactions alike. The Guard hooks into that call, and verifies
// the block and the index entries that led to it. If they are damaged, the call does not return: the
// read is unwound to Guard.Read.
//
// A nil Guard checks nothing.
type Guard struct {
	internals
	dir     string
	damaged func(error) error

	prefetcher prefetcher

	mu     sync.RWMutex
	tables map[uint64]*mappedTable
}

// Attach guards a Badger that has a block cache and no readers yet. damaged is told of each damage that
// a read finds, and returns the read's error.
func Attach(db *badger.DB, damaged func(error) error) *Guard {
	g := &Guard{internals: internalsOf(db), dir: db.Opts().Dir, damaged: damaged, tables: make(map[uint64]*mappedTable)}
	g.prefetcher.diskReads = processDiskReads
	hookBlockCache(g.blocks, g.beforeBlock)
	return g
}

// ReportReads tells a monitor how long lookups wait for blocks. It must be called before the first read.
func (g *Guard) ReportReads(m *diskread.Monitor) { g.prefetcher.monitor = m }

// abortedRead is the value of the panic that unwinds a read.
type abortedRead struct{ err error }

func (g *Guard) beforeBlock(id uint64, n int) {
	if err := g.checkBlock(id, n); err != nil {
		panic(abortedRead{err})
	}
}

func (g *Guard) checkBlock(id uint64, n int) (err error) {
	t := g.known(id)
	if t == nil {
		found := g.find(id)
		if found == nil {
			return nil // a new table is being opened
		}
		defer release(found)
		if t, err = g.mapped(found); err != nil {
			return err
		}
	}
	if t.references.Load() == 0 { // Badger is removing a deleted table's blocks from the cache
		if n >= len(t.entries)-1 {
			g.forget(id)
		}
		return nil
	}
	return t.checkBlock(n, &g.prefetcher)
}

func (g *Guard) forget(id uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.tables, id)
}

func (g *Guard) known(id uint64) *mappedTable {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.tables[id]
}

// mapped returns the checksums of a table that is in use, and computes them at the first call.
func (g *Guard) mapped(of *table.Table) (*mappedTable, error) {
	if t := g.known(of.ID()); t != nil {
		return t, nil
	}
	t := newMappedTable(of, dataKey(g.keys, of.KeyID()), g.indexes)
	if err := t.summarize(); err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.tables[of.ID()] = t
	return t, nil
}

// retain keeps a damaged table guarded after it leaves the tree, since open iterators may still read it.
func (g *Guard) retain(of *table.Table) {
	t, err := g.mapped(of)
	if err != nil {
		t = newMappedTable(of, nil, g.indexes)
		t.lost = err
	}
	t.salvaged.Store(true)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.tables[of.ID()] = t
}

// find returns a table of the tree, which the caller must release, or nil.
func (in *internals) find(id uint64) (found *table.Table) {
	in.each(func(t *table.Table) {
		if t.ID() == id && found == nil {
			t.IncrRef()
			found = t
		}
	})
	return found
}

func release(t *table.Table) {
	_ = t.DecrRef() // Badger removes the file of an unused table at the next start
}

// each calls f for every table, from the top level down, with the level locked.
func (in *internals) each(f func(*table.Table)) {
	for _, l := range in.levels {
		l.mu.RLock()
		for _, t := range *l.tables {
			f(t)
		}
		l.mu.RUnlock()
	}
}

// Read calls read, which may use Badger's lookups and iterators, and returns any damage that it meets.
// seek is the key that read looks up or seeks, or nil if it only advances an iterator.
func (g *Guard) Read(seek []byte, read func()) (err error) {
	if g == nil {
		read()
		return nil
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = g.explain(cause)
		}
		if err != nil {
			err = g.damaged(err)
		}
	}()
	if seek != nil {
		hash := y.Hash(seek)
		for i := range g.levels {
			if err := g.beforeSeek(i, seek, hash); err != nil {
				return err
			}
		}
	}
	read()
	return nil
}

// beforeSeek checks the tables of a level that a seek in either direction may begin in. If a Bloom
// filter excludes the key, Badger reads no block, so beforeBlock is not called.
func (g *Guard) beforeSeek(level int, key []byte, hash uint32) error {
	l := g.levels[level]
	l.mu.RLock()
	defer l.mu.RUnlock()
	tables := *l.tables
	if level > 0 {
		i := sort.Search(len(tables), func(i int) bool { return bytes.Compare(y.ParseKey(tables[i].Biggest()), key) >= 0 })
		first := i
		if i > 0 && (i == len(tables) || bytes.Compare(key, y.ParseKey(tables[i].Smallest())) <= 0) {
			first--
		}
		tables = tables[first:min(i+1, len(tables))]
	}
	for _, of := range tables {
		t, err := g.mapped(of)
		if err == nil {
			_, err = t.checkFilter(hash)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// explain finds the damage that caused a panic. Badger searches an index before any block is checked,
// and may crash on it. Any other panic is a bug, and continues.
func (g *Guard) explain(cause any) (err error) {
	if aborted, ok := cause.(abortedRead); ok {
		return aborted.err
	}
	fault, isFault := cause.(interface{ Addr() uintptr })
	file := g.dir
	g.each(func(t *table.Table) {
		if isFault && fault.Addr()-uintptr(unsafe.Pointer(&t.Data[0])) < uintptr(len(t.Data)) {
			file = t.Filename()
		}
		if !isFault && err == nil {
			err = newMappedTable(t, dataKey(g.keys, t.KeyID()), g.indexes).summarize()
		}
	})
	g.mu.RLock()
	for _, t := range g.tables {
		if t.salvaged.Load() && file == g.dir && err == nil {
			err = t.damaged("it cannot be read: %v", cause)
		}
	}
	g.mu.RUnlock()
	if isFault && err == nil {
		return storage.Damaged(file, fmt.Errorf("a mapped page cannot be read: %v", cause))
	}
	if err == nil {
		panic(cause)
	}
	return err
}
