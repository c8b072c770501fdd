package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/watchdog"
)

// badgerLog forwards Badger's log messages. The engine detects all relevant errors without them.
type badgerLog struct{ to *slog.Logger }

func (l badgerLog) Errorf(f string, a ...any) { l.log(slog.LevelError, f, a) }

// Warningf logs at debug level, because Badger warns about the hit rate of a block cache that is not meant to have
// hits.
func (l badgerLog) Warningf(f string, a ...any) { l.log(slog.LevelDebug, f, a) }

func (l badgerLog) Infof(f string, a ...any) { l.log(slog.LevelDebug, f, a) }

// Debugf discards its message, because Badger logs every write.
func (badgerLog) Debugf(string, ...any) {}

func (l badgerLog) log(level slog.Level, f string, a []any) {
	if ctx := context.Background(); l.to.Enabled(ctx, level) {
		l.to.Log(ctx, level, "badger: "+strings.TrimSpace(fmt.Sprintf(f, a...)))
	}
}

func ignoreMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// probeFile returns the name for a temporary test file. It removes any file of that name that a crash left behind.
func (e *Engine) probeFile() string {
	name := filepath.Join(e.opts.Dir, fmt.Sprintf("trial-%d", e.trials.Add(1)))
	_ = os.Remove(name) // if this fails, creating the file fails too
	return name
}

// stall detects operations of Badger or the disk that do not finish.
type stall struct {
	timeout time.Duration
	watch   *watchdog.Watchdog
	// looks counts the successful disk checks since the current operation began or made progress.
	looks   atomic.Int32
	looking sync.WaitGroup
	// awaitsCompaction is set while the operation waits for compactions, whose progress is then its own.
	// compacted says that they have made some since the last check.
	awaitsCompaction, compacted atomic.Bool
}

// maxLooks is how many periods of Options.StuckAfter an operation may go without progress while the disk works.
const maxLooks = 12

func (e *Engine) initStall() {
	e.stall.timeout = e.opts.StuckAfter
	e.stall.watch = watchdog.New(e.stall.timeout, e.suspect)
}

// timed runs work under the watchdog. The work normally takes a fraction of a second.
func (e *Engine) timed(work func() error) error {
	if e.opts.InMemory {
		return work()
	}
	e.stall.looks.Store(0)
	e.stall.watch.Begin()
	defer e.stall.watch.End()
	return work()
}

// suspect checks whether a slow operation is blocked by the disk. It stops the engine if so, or if the operation
// makes no progress although the disk works.
func (e *Engine) suspect() (again bool) {
	e.stall.looking.Add(1)
	defer e.stall.looking.Done()
	if e.reserved.starved.Load() > 0 {
		return true // the operation waits for a compaction, which waits for free space
	}
	if e.stall.awaitsCompaction.Load() && e.stall.compacted.Swap(false) {
		e.opts.Logger.Warn("level 0 is full, and flushes are waiting for a running compaction; the disk or CPU is too slow for the write rate")
		e.stall.looks.Store(0)
		return true
	}
	hangs := watchdog.New(e.stall.timeout, func() bool {
		_ = e.fail(storage.Errorf(storage.Other, "engine: the data disk is stalled: a test write did not finish within %v", e.stall.timeout))
		return false
	})
	hangs.Begin()
	err := e.tryDisk()
	hangs.End()
	if err != nil {
		_ = e.fail(&storage.Error{Op: "engine", Message: "the data disk failed", Err: err})
		return false
	}
	if e.stall.looks.Add(1) < maxLooks {
		return true
	}
	_ = e.fail(storage.Errorf(storage.Other, "engine: writes to the store are stalled although the disk is writable"))
	return false
}

// tryDisk writes and syncs a small file.
func (e *Engine) tryDisk() error {
	name := e.probeFile()
	err := os.WriteFile(name, []byte("Roundtable tries whether this disk works.\n"), 0o600)
	if err == nil {
		err = e.opts.Sync(name)
	}
	return errors.Join(err, ignoreMissing(os.Remove(name)))
}
