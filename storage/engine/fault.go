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

// badgerLog passes Badger's messages on. The engine sees every error that matters itself.
type badgerLog struct{ to *slog.Logger }

func (l badgerLog) Errorf(f string, a ...any) { l.log(slog.LevelError, f, a) }

// Warningf is for developers: Badger warns about the hit rate of a block cache that is not meant to hit.
func (l badgerLog) Warningf(f string, a ...any) { l.log(slog.LevelDebug, f, a) }

func (l badgerLog) Infof(f string, a ...any) { l.log(slog.LevelDebug, f, a) }

// Debugf drops what Badger says about every single write.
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

// trial is the name of a file that is about to be made and removed. A crash may have
// left one of that name.
func (e *Engine) trial() string {
	name := filepath.Join(e.opts.Dir, fmt.Sprintf("trial-%d", e.trials.Add(1)))
	_ = os.Remove(name) // what cannot be removed cannot be made anew either
	return name
}

// stall notices that Badger, or the disk, does not come to an end with something.
type stall struct {
	patience time.Duration
	watch    *watchdog.Watchdog
	// looks counts how often the disk was found to work since the present work began.
	looks   atomic.Int32
	looking sync.WaitGroup
}

// maxLooks is for how many times Options.StuckAfter Badger may be busy with one small
// write while its disk works. It may have to wait for a compaction.
const maxLooks = 12

func (e *Engine) initStall() {
	e.stall.patience = e.opts.StuckAfter
	e.stall.watch = watchdog.New(e.stall.patience, e.suspect)
}

// timed does a piece of work that takes a fraction of a second where all is well.
func (e *Engine) timed(work func() error) error {
	if e.opts.InMemory {
		return work()
	}
	e.stall.looks.Store(0)
	e.stall.watch.Begin()
	defer e.stall.watch.End()
	return work()
}

// suspect finds out whether it is the disk that work waits for, and stops the engine
// if it is, or if it takes too long all the same.
func (e *Engine) suspect() (again bool) {
	e.stall.looking.Add(1)
	defer e.stall.looking.Done()
	if e.reserved.starved.Load() > 0 {
		return true // the work waits for a compaction, and that for space
	}
	hangs := watchdog.New(e.stall.patience, func() bool {
		_ = e.fail(storage.Errorf(storage.Other, "engine: the data disk is stalled: a test write did not finish within %v", e.stall.patience))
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

// tryDisk writes a small file, and makes it durable.
func (e *Engine) tryDisk() error {
	name := e.trial()
	err := os.WriteFile(name, []byte("Roundtable tries whether this disk works.\n"), 0o600)
	if err == nil {
		err = e.opts.Sync(name)
	}
	return errors.Join(err, ignoreMissing(os.Remove(name)))
}
