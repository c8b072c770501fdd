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
	"github.com/dgraph-io/ristretto/v2/z"
)

// Options connects a Tree to its owner. All fields are required.
type Options struct {
	Sync   SyncFunc
	Logger *slog.Logger
	// OldestRead returns the oldest timestamp at which the store may still be read.
	OldestRead func() uint64
	// Pace is called as a compaction reads its input, and Reserve before it writes an SSTable. They may
	// block to pause the compaction, and an error cancels it. done is called after the write.
	Pace    Progress
	Reserve func(bytes int64) (done func(), err error)
	// Damage returns the known damage to a file, or nil. Compactions leave a damaged file alone.
	Damage func(path string) error
}

// Tree makes all changes to the SSTables of an open Badger, which must have no compactors. It commits
// only SSTables that are complete and durable. An error other than ErrCommitUnknown leaves the
// store's contents unchanged. It is safe for concurrent use.
type Tree struct {
	internals
	db     *badger.DB
	badger badger.Options
	opts   Options
	guard  *Guard
	pool   *z.AllocatorPool
	lastID atomic.Uint64
	// maxBase is set by SetMaxBase.
	maxBase  atomic.Int64
	obsolete obsoleteIndexes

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
	}
}

// NewTree takes over a Badger that was opened after Store.Recover. guard may be nil.
func NewTree(db *badger.DB, guard *Guard, opts Options) *Tree {
	t := &Tree{
		internals: internalsOf(db), db: db, badger: db.Opts(), opts: opts, guard: guard,
		pool: z.NewAllocatorPool(2), committing: make(chan struct{}, 1),
	}
	t.mu.deletions = make(map[uint64]uint32)
	for _, info := range db.Tables() {
		t.mu.deletions[info.ID] = info.StaleDataSize
		t.lastID.Store(max(t.lastID.Load(), info.ID))
	}
	return t
}

// Close closes Badger, once all other calls have returned. A memtable that has not been flushed keeps its log.
func (t *Tree) Close() error {
	t.pool.Release()
	return errors.Join(t.memtable.detach(), t.db.Close())
}

// Tables is badger.DB.Tables without the fields that take a read of the index.
func (t *Tree) Tables() (all []badger.TableInfo) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for n, l := range t.levels {
		for _, s := range *l.tables {
			all = append(all, badger.TableInfo{
				ID: s.ID(), Level: n, Left: s.Smallest(), Right: s.Biggest(), KeyCount: s.KeyCount(),
				OnDiskSize: s.OnDiskSize(), MaxVersion: s.MaxVersion(), StaleDataSize: t.mu.deletions[s.ID()],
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
func (t *Tree) RewriteManifest() error { return t.commit(0, nil, nil, noPause) }

// commit adds SSTables to a level, and deletes others of that level or above. It takes over the caller's
// references to the added ones. It calls pause between the deletions.
func (t *Tree) commit(level int, added, deleted []*table.Table, pause func()) error {
	err := t.install(level, added, deleted)
	switch {
	case err == nil:
		for i := range deleted {
			pause()
			t.discard(deleted[i : i+1])
		}
	case errors.Is(err, ErrCommitUnknown):
		for _, s := range added {
			_ = s.Close(-1) // keeps the file, which has been synced
		}
	default:
		t.discard(added)
	}
	return err
}

func (t *Tree) install(level int, added, deleted []*table.Table) error {
	deletions := make(map[uint64]uint32)
	for _, s := range added {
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
	m.add(level, added)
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
	for n := level; n >= 0; n, added = n-1, nil {
		tables := slices.DeleteFunc(slices.Concat(*t.levels[n].tables, added), func(s *table.Table) bool {
			_, listed := m[s.ID()]
			return !listed
		})
		if n > 0 {
			slices.SortFunc(tables, func(a, b *table.Table) int { return y.CompareKeys(a.Smallest(), b.Smallest()) })
		}
		t.levels[n].set(tables)
	}
	return nil
}

// discard deletes SSTables that the manifest does not list, once no reader uses them.
func (t *Tree) discard(tables []*table.Table) {
	for _, s := range tables {
		if err := s.DecrRef(); err != nil {
			t.opts.Logger.Warn("failed to delete an obsolete SSTable; the next start will try again", "file", s.Filename(), "error", err)
		}
	}
	t.evictIndexes(tables)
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

func sizeOf(tables []*table.Table) (bytes int64) {
	for _, s := range tables {
		bytes += s.Size()
	}
	return bytes
}
