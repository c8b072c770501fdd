package engine

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
)

// Badger writes through mapped sparse files, and the process dies of SIGBUS if the disk cannot back a
// page. So everything that makes Badger write checks for space first: Open, a flush, each SSTable of a
// compaction, and Close.

const (
	// leastFree is a margin for other writers on the disk.
	leastFree = 16 << 20
	// leastToOpen is enough for the headers of the files that Badger creates when it opens.
	leastToOpen = 1 << 20
	// tableWriteTime is how long an SSTable may take to show in the free space.
	tableWriteTime = time.Second
)

// DiskFullError is ErrDiskFull with the space that was required.
type DiskFullError struct {
	Dir        string
	Free, Need uint64
}

func (e *DiskFullError) Error() string {
	return fmt.Sprintf("%v: %d MiB are free in %s, and %d MiB are required", ErrDiskFull, e.Free>>20, e.Dir, (e.Need+1<<20-1)>>20)
}

// Unwrap returns ErrDiskFull.
func (e *DiskFullError) Unwrap() error { return ErrDiskFull }

// FreeSpace measures the disk of a directory, which need not exist yet.
func FreeSpace(dir string) (Space, error) { return freeSpace(dir) }

// reservations tracks the space of writes that have been admitted, and may not show on the disk yet.
type reservations struct {
	// flush is the size of the delta that is being flushed.
	flush atomic.Int64
	// starved counts the compactions, and the Close, that wait for somebody else to free space.
	starved atomic.Int32

	mu     sync.Mutex
	tables []tableReservation
}

type tableReservation struct {
	bytes int64
	until time.Time
}

// require returns a DiskFullError unless the disk has so many bytes free.
func (e *Engine) require(bytes int64) error {
	if e.opts.InMemory {
		return nil
	}
	s, err := e.opts.FreeSpace(e.opts.Dir)
	if err != nil {
		return e.fail(&storage.Error{Op: "engine", Message: "the data disk failed", Err: err})
	}
	if s.Free < uint64(bytes) {
		return &DiskFullError{Dir: e.opts.Dir, Free: s.Free, Need: uint64(bytes)}
	}
	return nil
}

// margin is the space that must stay free. Badger may write out a memtable at any time.
func (e *Engine) margin() int64 { return e.plan.badger.MemTableSize + leastFree }

// roomFor reports ErrDiskFull unless so many bytes can be written to Badger.
func (e *Engine) roomFor(bytes int64) error {
	if e.reserved.starved.Load() > 0 { // Badger would block writes in the end
		return fmt.Errorf("%w: a compaction in %s is waiting for space", ErrDiskFull, e.opts.Dir)
	}
	return e.require(bytes + e.margin())
}

// spareRoom is how many bytes a new compaction can write without waiting. It may be negative.
func (e *Engine) spareRoom() int64 {
	s, err := e.opts.FreeSpace(e.opts.Dir)
	if err != nil {
		return -1 // the next checkpoint reports it
	}
	return int64(min(s.Free, math.MaxInt64)) - e.margin() - e.reserved.flush.Load() - e.largestTable()
}

// largestTable bounds the size of the next SSTable that a compaction writes.
func (e *Engine) largestTable() int64 {
	levels := e.db.Levels()
	size := e.plan.badger.BaseTableSize
	for i := 1; i < len(levels); i++ {
		if levels[i].Size > 0 || i > 1 && levels[i-1].Size > 0 {
			size = max(size, levels[i].TargetFileSize)
		}
	}
	if lsm.MergingLevel0(e.db) {
		size = max(size, levels[0].Size)
	}
	return size
}

// reserveTable blocks a compaction until there is space for its next SSTable. Badger has no way to
// cancel a compaction.
func (e *Engine) reserveTable() {
	if e.opts.InMemory {
		return
	}
	<-e.guarded // e.db is set
	r := &e.reserved
	for {
		size := e.largestTable()
		e.awaitSpace("a compaction", size+e.margin())
		r.mu.Lock()
		now := time.Now()
		r.tables = slices.DeleteFunc(r.tables, func(t tableReservation) bool { return !now.Before(t.until) })
		need := size + e.margin() + r.flush.Load()
		for _, t := range r.tables {
			need += t.bytes
		}
		fits := e.require(need) == nil
		if fits {
			r.tables = append(r.tables, tableReservation{size, now.Add(tableWriteTime)})
		}
		r.mu.Unlock()
		if fits {
			return
		}
		// The flush may be waiting for this compaction, so it takes precedence only once.
		time.Sleep(tableWriteTime)
		r.flush.Store(0)
	}
}

// awaitSpace blocks until the disk has so many bytes free.
func (e *Engine) awaitSpace(what string, bytes int64) {
	err := e.require(bytes)
	if err == nil {
		return
	}
	if e.reserved.starved.Add(1) == 1 {
		e.opts.Logger.Warn(what+" is waiting for disk space, and the store accepts no flushes meanwhile", "reason", err)
	}
	defer e.reserved.starved.Add(-1)
	for e.require(bytes) != nil {
		time.Sleep(lookForRoom)
	}
}

// memtableBytes is the space that Badger needs to write out its memtables, as it does when it opens
// and closes. It deletes the log of each before it writes the next.
func (e *Engine) memtableBytes() (most int64) {
	entries, _ := os.ReadDir(e.opts.Dir) // an in-memory store has none
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && filepath.Ext(entry.Name()) == ".mem" {
			most = max(most, allocated(info))
		}
	}
	return most + most/4 // for the index and the filter
}

// roomToOpen reports ErrDiskFull unless Badger can open.
func (e *Engine) roomToOpen() error {
	if logs := e.memtableBytes(); logs > 0 {
		return e.require(logs + leastFree)
	}
	return e.require(leastToOpen)
}

// unlessStarved runs a function that closes Badger. If that has to wait for space, it returns
// ErrDiskFull, and the function continues in the background once there is some.
func (e *Engine) unlessStarved(closeStore func() error) error {
	done := make(chan error, 1)
	go func() { done <- closeStore() }()
	poll := time.NewTicker(lookForRoom)
	defer poll.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-poll.C:
			if e.reserved.starved.Load() > 0 {
				return fmt.Errorf("%w: the store in %s was left open, and will start from its last checkpoint", ErrDiskFull, e.opts.Dir)
			}
		}
	}
}
