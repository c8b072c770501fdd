package engine

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/roundtabledb/roundtable/storage"
)

// Badger writes a memtable's log through a mapped sparse file, and the process dies of SIGBUS if the disk
// cannot back a page. So Open, each flush and each SSTable of a compaction check for space first.

const (
	// leastFree is a margin for other writers on the disk.
	leastFree = 16 << 20
	// leastToOpen is enough for the headers of the files that Badger creates when it opens.
	leastToOpen = 1 << 20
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
	// tables is the size of the SSTables that compactions are writing.
	tables atomic.Int64
	// starved counts the compactions that wait for somebody else to free space.
	starved atomic.Int32
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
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

// margin is the space that must stay free. Any write to Badger may have to flush the memtable.
func (e *Engine) margin() int64 { return e.plan.badger.MemTableSize + leastFree }

// requireSpace reports ErrDiskFull unless so many bytes can be written to Badger.
func (e *Engine) requireSpace(bytes int64) error {
	if e.reserved.starved.Load() > 0 { // level 0 would fill up
		return fmt.Errorf("%w: a compaction in %s is waiting for space", ErrDiskFull, e.opts.Dir)
	}
	return e.require(bytes + e.margin())
}

// spareBytes is how many bytes a new compaction can write without waiting. It may be negative.
func (e *Engine) spareBytes() int64 {
	s, err := e.opts.FreeSpace(e.opts.Dir)
	if err != nil {
		return -1 // the next checkpoint reports it
	}
	return int64(min(s.Free, math.MaxInt64)) - e.margin() - e.reserved.flush.Load() - e.reserved.tables.Load() - e.plan.badger.BaseTableSize
}

// reserveTable pauses a compaction until there is space for its next SSTable.
func (e *Engine) reserveTable(bytes int64) (done func(), err error) {
	if e.opts.compacts != nil {
		e.opts.compacts()
	}
	r := &e.reserved
	done = func() { r.tables.Add(-bytes) }
	// The flush may be waiting for this compaction, so it takes precedence only once.
	if flush := r.flush.Load(); flush > 0 && e.require(bytes+flush+e.margin()) != nil {
		err = e.compactors.sleep(lookForRoom)
	}
	for logged := false; err == nil; logged = true {
		full := e.require(r.tables.Add(bytes) + e.margin())
		if full == nil {
			return done, nil
		}
		if done(); !e.opened {
			return nil, full
		}
		if !logged {
			e.opts.Logger.Warn("a compaction is waiting for disk space, and the store accepts no flushes meanwhile", "reason", full)
			r.starved.Add(1)
			defer r.starved.Add(-1)
		}
		err = e.compactors.sleep(lookForRoom)
	}
	return nil, err
}

// starve pauses a compaction that has found the disk full, and postpones flushes meanwhile.
func (e *Engine) starve(d time.Duration) error {
	e.reserved.starved.Add(1)
	defer e.reserved.starved.Add(-1)
	return e.compactors.sleep(d)
}

// memtableBytes is the space that Open needs to turn the memtables' logs into an SSTable.
func (e *Engine) memtableBytes() (bytes int64) {
	entries, _ := os.ReadDir(e.opts.Dir) // an in-memory store has none
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && filepath.Ext(entry.Name()) == ".mem" {
			bytes += allocated(info)
		}
	}
	return bytes + bytes/4 // for the index and the filter
}

// requireSpaceToOpen reports ErrDiskFull unless Badger can open.
func (e *Engine) requireSpaceToOpen() error {
	if logs := e.memtableBytes(); logs > 0 {
		return e.require(logs + leastFree)
	}
	return e.require(leastToOpen)
}
