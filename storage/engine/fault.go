package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/ristretto/v2/z"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/watchdog"
)

// badgerLog is what Badger logs to. What it calls an error is one of the disk that
// it tells nobody else of: it tries again for ever to write a memtable out, and leaves
// a damaged table out when it opens. So each stops the engine. Information is about
// Badger's insides and of interest to a developer only.
type badgerLog struct {
	to *slog.Logger
	// failed is told of an error, writes that a compaction is about to write a table.
	failed func(error)
	writes func(compactor int)
	// reserves, if set, is told after writes unless the table is empty. It may block.
	reserves func()
	// finishes, if set, is told that a compaction has read its input. It may block.
	finishes func()
	// done, if set, is told that a compaction has installed its output and still holds its range.
	done func()
}

// Errorf stops the engine.
func (l badgerLog) Errorf(f string, a ...any) {
	text := line(f, a)
	l.to.Error("badger: " + text)
	l.failed(&storage.Error{Op: "engine", Message: "the data disk failed", Err: errors.New(text)})
}

// Warningf stops the engine when a compaction has failed: Badger tries it again
// every 50 ms, and takes no more writes in the end.
func (l badgerLog) Warningf(f string, a ...any) {
	if slices.ContainsFunc(cacheTalk[:], func(s string) bool { return strings.Contains(f, s) }) {
		l.Infof(f, a...)
		return
	}
	text := line(f, a)
	l.to.Warn("badger: " + text)
	if strings.HasPrefix(f, compactionFailed) {
		l.failed(&storage.Error{Op: "engine", Message: "compaction failed", Err: errors.New(text)})
	}
}

// Infof is for developers.
func (l badgerLog) Infof(f string, a ...any) {
	if l.to.Enabled(context.Background(), slog.LevelDebug) {
		l.to.Debug("badger: " + line(f, a))
	}
}

// Debugf drops what Badger says about every single write.
func (l badgerLog) Debugf(f string, a ...any) {
	if strings.HasPrefix(f, compactionWrites) {
		compactor, _ := a[0].(int)
		l.writes(compactor)
		if keys, _ := a[1].(uint64); keys > 0 && l.reserves != nil {
			l.reserves()
		}
	}
	if strings.HasPrefix(f, compactionFinishes) && l.finishes != nil {
		l.finishes()
	}
	if f == compactionDone && l.done != nil {
		l.done()
	}
}

// What Badger says when a compaction has failed, is about to write a table, has read its
// input, or is done. Tests notice if a new version of it says something else.
const (
	compactionFailed   = "[Compactor: %d] LOG Compact FAILED"
	compactionWrites   = "[%d] LOG Compact. Added"
	compactionFinishes = "Discard stats:"
	compactionDone     = "[Compactor: %d] Compaction for level: %d DONE"
)

// cacheTalk is in what Badger says of a cache of blocks that were read once, as by a scan.
var cacheTalk = [...]string{"might be too small", "Cache life expectancy"}

func line(f string, a []any) string { return strings.TrimSpace(fmt.Sprintf(f, a...)) }

// beforeTable makes sure that a compaction can write another table. Badger loses the
// error if it cannot (levels.go, subcompact: the deferred call has the error of before),
// and then deletes the tables that were merged, which is data gone without a word. So
// the compaction must not go on.
func (e *Engine) beforeTable(compactor int) {
	if e.opts.compacts != nil {
		e.opts.compacts(compactor)
	}
	if e.opts.InMemory {
		return
	}
	for err := e.tryTable(); err != nil; err = e.tryTable() {
		if e.require(leastFree) != nil {
			e.awaitSpace("a compaction", leastFree)
			continue
		}
		_ = e.fail(&storage.Error{Op: "engine", Message: "compaction failed: cannot create files on the data disk", Err: err})
		time.Sleep(time.Second) // the process is about to end
	}
}

// tryTable does what Badger does to make a table: it makes a file and maps it.
func (e *Engine) tryTable() error {
	name := e.trial()
	f, err := z.OpenMmapFile(name, os.O_CREATE|os.O_RDWR|os.O_EXCL, os.Getpagesize())
	if !errors.Is(err, z.NewFile) {
		return errors.Join(err, ignoreMissing(os.Remove(name)))
	}
	return f.Delete()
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
