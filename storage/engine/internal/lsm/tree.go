package lsm

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/roundtabledb/roundtable/storage/engine/internal/diskread"
)

// Options connects a Tree to its owner. All fields are required.
type Options struct {
	Sync   SyncFunc
	Logger *slog.Logger
	// OldestRead returns the oldest timestamp at which the store may still be read. It never falls.
	OldestRead func() uint64
	// Pace is called as a compaction reads its input, and Reserve before it writes a part of its output. They may
	// block to pause the compaction, and an error cancels it. done is called after the write.
	Pace    Progress
	Reserve func(bytes int64) (done func(), err error)
	// Damage returns the known damage to a file, or nil. Compactions leave a damaged file alone.
	Damage func(path string) error
	// Compress reports whether new SSTables are compressed.
	Compress func() bool
	// Section returns the section of a key. Its prefix may be a part of the key's memory.
	Section func(key []byte) Section
	// Reads is told how long lookups wait for blocks.
	Reads *diskread.Monitor
}

// Tree reads and changes the SSTables of an open Badger, which must have no compactors. It commits
// only SSTables that are complete and durable. An error other than ErrCommitUnknown leaves the
// store's contents unchanged. It is safe for concurrent use.
type Tree struct {
	internals
	db     *badger.DB
	badger badger.Options
	opts   Options
	lastID atomic.Uint64
	// maxBase is set by SetMaxBase.
	maxBase atomic.Int64
	// level0Work is the size of the blocks that range reads would have saved with a merged level 0.
	level0Work atomic.Int64
	// compressing is set while CompressNext runs.
	compressing atomic.Bool
	// readers has a *tableReader for each referenced *table.Table that has been read.
	readers    sync.Map
	prefetcher prefetcher
	// ciphers has a cipher.Block for the ID of each data key.
	ciphers sync.Map

	// committing has a token while the manifest is written. It guards broken, an ErrCommitUnknown.
	committing chan struct{}
	broken     error

	// The levels change only under committing, mu and their own lock, so any of them suffices to read.
	mu struct {
		sync.Mutex
		running []*compaction
		// deletions has the size of each SSTable's deletions. Badger would read it from the mapped index,
		// and crash if that is damaged.
		deletions map[uint64]uint32
		sizes     Sizes
	}
}

// NewTree takes over a Badger that was opened after Store.Recover.
func NewTree(db *badger.DB, opts Options) *Tree {
	t := &Tree{internals: internalsOf(db), db: db, badger: db.Opts(), opts: opts, committing: make(chan struct{}, 1)}
	t.prefetcher.diskReads, t.prefetcher.monitor = processDiskReads, opts.Reads
	t.mu.deletions = make(map[uint64]uint32)
	for _, info := range db.Tables() {
		t.mu.deletions[info.ID] = info.StaleDataSize
		t.lastID.Store(max(t.lastID.Load(), info.ID))
	}
	for _, l := range t.levels {
		l.set(*l.tables)
	}
	t.measureLocked()
	return t
}

// Close closes Badger, once all other calls have returned. A memtable that has not been flushed keeps its log.
func (t *Tree) Close() error {
	restorePIDFile(t.badger.Dir)
	return errors.Join(t.memtable.detach(), t.db.Close())
}

// Tables is badger.DB.Tables without the fields that take a read of the index. UncompressedSize includes the index.
func (t *Tree) Tables() (all []badger.TableInfo) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for n, l := range t.levels {
		for _, s := range *l.tables {
			all = append(all, badger.TableInfo{
				ID: s.ID(), Level: n, Left: s.Smallest(), Right: s.Biggest(), KeyCount: s.KeyCount(),
				OnDiskSize: s.OnDiskSize(), UncompressedSize: uint32(plainSize(s)),
				MaxVersion: s.MaxVersion(), StaleDataSize: t.mu.deletions[s.ID()],
			})
		}
	}
	return all
}

func (t *Tree) lockManifest() (unlock func()) {
	t.committing <- struct{}{}
	return func() { <-t.committing }
}

func (t *Tree) manifest() manifest {
	m := manifest{}
	for n, l := range t.levels {
		m.add(n, *l.tables)
	}
	return m
}

// RewriteManifest replaces the manifest from memory.
func (t *Tree) RewriteManifest() error { return t.commit(nil, nil, noPause) }

// byLevel has the SSTables of some levels.
type byLevel map[int][]*table.Table

func (b byLevel) all() []*table.Table { return slices.Concat(slices.Collect(maps.Values(b))...) }

// commit adds SSTables, and deletes others of the same levels or above. It takes over the caller's
// references to the added ones. It calls pause between the deletions.
func (t *Tree) commit(added byLevel, deleted []*table.Table, pause func()) error {
	err := t.install(added, deleted)
	switch {
	case err == nil:
		for _, s := range deleted {
			pause()
			t.release(s)
		}
	case errors.Is(err, ErrCommitUnknown):
		for _, s := range added.all() {
			_ = s.Close(-1) // keeps the file, which has been synced
		}
	default:
		t.release(added.all()...)
	}
	return err
}

func (t *Tree) install(added byLevel, deleted []*table.Table) error {
	deletions := make(map[uint64]uint32)
	for _, s := range added.all() {
		deletions[s.ID()] = s.StaleDataSize()
	}
	defer t.lockManifest()()
	if t.broken != nil {
		return t.broken
	}
	m := t.manifest()
	for _, s := range deleted {
		delete(m, s.ID())
	}
	for level, tables := range added {
		m.add(level, tables)
	}
	if err := m.write(t.badger.Dir, t.opts.Sync); err != nil {
		if errors.Is(err, ErrCommitUnknown) {
			t.broken = err
		}
		return fmt.Errorf("write the manifest: %w", err)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(t.mu.deletions, deletions)
	for _, s := range deleted {
		delete(t.mu.deletions, s.ID())
	}
	// Readers go down the levels, so a key must arrive in the lower one before it leaves the upper.
	for n, l := range slices.Backward(t.levels) {
		tables := slices.DeleteFunc(slices.Concat(*l.tables, added[n]), func(s *table.Table) bool {
			_, listed := m[s.ID()]
			return !listed
		})
		if len(added[n]) == 0 && len(tables) == len(*l.tables) {
			continue
		}
		if n > 0 {
			slices.SortFunc(tables, func(a, b *table.Table) int { return y.CompareKeys(a.Smallest(), b.Smallest()) })
		}
		l.set(tables)
	}
	t.measureLocked()
	return nil
}

// find returns an SSTable of the tree, which the caller must release, or nil.
func (t *Tree) find(id uint64) (found *table.Table) {
	t.each(func(s *table.Table) {
		if s.ID() == id && found == nil {
			s.IncrRef()
			found = s
		}
	})
	return found
}

// each calls f for every SSTable, from the top level down, with the level locked.
func (t *Tree) each(f func(*table.Table)) {
	for _, l := range t.levels {
		l.mu.RLock()
		for _, s := range *l.tables {
			f(s)
		}
		l.mu.RUnlock()
	}
}

// KeyRange is the keys from First to Last, inclusive.
type KeyRange struct{ First, Last []byte }

func (r KeyRange) overlaps(other KeyRange) bool {
	return bytes.Compare(r.First, other.Last) <= 0 && bytes.Compare(other.First, r.Last) <= 0
}

// rangeOf returns the smallest range that covers some SSTables.
func rangeOf(tables ...*table.Table) (r KeyRange) {
	for i, s := range tables {
		if first := y.ParseKey(s.Smallest()); i == 0 || bytes.Compare(first, r.First) < 0 {
			r.First = first
		}
		if last := y.ParseKey(s.Biggest()); bytes.Compare(last, r.Last) > 0 {
			r.Last = last
		}
	}
	return r
}

// overlapping returns the SSTables of a level below 0 that overlap a range.
func overlapping(tables []*table.Table, r KeyRange) []*table.Table {
	tables = tables[sort.Search(len(tables), func(i int) bool { return bytes.Compare(y.ParseKey(tables[i].Biggest()), r.First) >= 0 }):]
	return tables[:sort.Search(len(tables), func(i int) bool { return bytes.Compare(y.ParseKey(tables[i].Smallest()), r.Last) > 0 })]
}
