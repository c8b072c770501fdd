package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
)

const (
	// compactionPoll is how soon a compaction starts that no flush has caused.
	compactionPoll = time.Second
	// A failed compaction changes nothing, and is retried after a pause that doubles. More than
	// compactionRetries failures in a row stop the engine, unless the disk is full.
	compactionRetries = 4
	// damagedLevel0 is by how many times its limit a full level 0 may grow while damage prevents its merge.
	damagedLevel0 = 3
)

// compactors is the goroutines that run the ordinary compactions of a store on disk.
type compactors struct {
	// ctx ends when the engine closes or fails, and cancels all compactions.
	ctx    context.Context
	cancel context.CancelCauseFunc
	// wakeups has a token when a compaction may have become due, and progress when one has ended.
	wakeups, progress chan struct{}
	// failures counts the errors other than a full disk since a compaction last succeeded.
	failures atomic.Int32
	done     sync.WaitGroup
}

func (c *compactors) init() {
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.wakeups, c.progress = make(chan struct{}, 1), make(chan struct{}, 1)
}

// sleep returns an error if the compactions are canceled first.
func (c *compactors) sleep(d time.Duration) error {
	select {
	case <-time.After(d):
	case <-c.ctx.Done():
	}
	return context.Cause(c.ctx)
}

// signal leaves a token in a channel, unless it has one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// enlargeLevel0 lets level 0 collect about twice as much, because each of its merges rewrites the whole
// base level. A small disk does not keep enough space free for so large a merge.
func (e *Engine) enlargeLevel0() {
	p := &e.plan
	s, _, err := e.Space()
	if err != nil || p.levels(s.Total).tight < tightReserves*uint64(p.reserve) {
		return
	}
	// A range read seeks in each SSTable of level 0, so larger ones are better than more of them. The
	// deltas of a small budget cannot fill larger ones. Either way, flushes wait at 32 memtables' worth.
	tables := p.badger.NumLevelZeroTables
	if e.opts.MemoryBudget/8 <= leastMemtable && e.opts.memtable == 0 {
		tables *= 2
	} else {
		p.level0Table *= 2
	}
	p.badger = p.badger.WithNumLevelZeroTables(tables).WithNumLevelZeroTablesStall(max(16, 2*tables))
}

func (e *Engine) treeOptions() lsm.Options {
	return lsm.Options{
		Sync: e.opts.Sync, Logger: e.opts.Logger, OldestRead: e.discarded.Load, Reserve: e.reserveTable,
		Pace: func(int64) error {
			e.stall.compacted.Store(true)
			return context.Cause(e.compactors.ctx)
		},
		Damage: e.damaged.errorOf, Compress: e.opts.Compress, Section: e.opts.Section, Reads: &e.reads,
	}
}

func (e *Engine) runCompactions() {
	c := &e.compactors
	poll := time.NewTicker(compactionPoll)
	defer poll.Stop()
	for c.ctx.Err() == nil {
		e.fitShapeToDisk()
		if e.pacing.urgency.load() > 0 || e.debt.level0.load() > 0 {
			e.updateLevel0Debt()
		}
		if e.retryCompaction(e.compactNext) == nil {
			signal(c.wakeups) // there may be work for two now
			signal(c.progress)
			continue
		}
		select {
		case <-c.ctx.Done():
		case <-c.wakeups:
		case <-poll.C:
		}
	}
}

func (e *Engine) compactNext() error {
	t := throttle{engine: e}
	defer t.unthrottled.finish()
	if compacted, err := e.tree.CompactNext(t.pause); compacted || err != nil {
		return err
	}
	if compressed, err := e.compressNext(t.pause); compressed || err != nil {
		return err
	}
	return lsm.ErrBusy
}

// retryCompaction repeats a compaction after errors of the disk, and stops the engine if they persist.
func (e *Engine) retryCompaction(compact func() error) error {
	for attempt := 0; ; attempt++ {
		err := e.failIfUnsafe(e.observe(compact()))
		if err == nil {
			e.compactors.failures.Store(0)
			return nil
		}
		if e.compactors.ctx.Err() != nil || storage.AsDamage(err) != nil || errors.Is(err, lsm.ErrBusy) || errors.Is(err, lsm.ErrTooLarge) {
			return err
		}
		pause := compactionPoll << min(attempt, compactionRetries)
		if !isDiskFull(err) && e.compactors.failures.Add(1) > compactionRetries {
			return e.fail(&storage.Error{Op: "engine", Message: "compaction failed", Err: err})
		}
		e.opts.Logger.Warn("a compaction failed and changed nothing; will retry", "error", err, "after", pause)
		if isDiskFull(err) {
			err = e.starve(pause)
		} else {
			err = e.compactors.sleep(pause)
		}
		if err != nil {
			return err
		}
	}
}

// failIfUnsafe stops the engine if err leaves the state of its files unknown. It returns err.
func (e *Engine) failIfUnsafe(err error) error {
	if errors.Is(err, lsm.ErrCommitUnknown) || errors.Is(err, lsm.ErrKeyRegistry) {
		_ = e.fail(&storage.Error{Op: "engine", Message: "the data disk failed", Err: err})
	}
	return err
}

// awaitLevel0 waits while level 0 is full. A shutdown does not wait, because it cancels the compactions.
func (e *Engine) awaitLevel0() error {
	e.stall.compacted.Store(false)
	e.stall.awaitsCompaction.Store(true)
	defer e.stall.awaitsCompaction.Store(false)
	for s := e.shape(); s.Levels[0].NumTables >= s.Level0Limit; s = e.shape() {
		if damage := e.tree.Level0Damage(); damage != nil { // its repair needs a checkpoint
			if e.flusher.overflow++; e.flusher.overflow > damagedLevel0*s.Level0Limit {
				return fmt.Errorf("level 0 is full and cannot be compacted: %w", damage)
			}
			return nil
		}
		select {
		case <-e.compactors.progress:
		case <-e.compactors.ctx.Done():
			return e.failure()
		case <-e.opts.Stopping:
			return nil
		}
	}
	e.flusher.overflow = 0
	return nil
}

// awaitCanceled waits for canceled compactions, and stops the engine if the disk holds them up.
func (e *Engine) awaitCanceled(compactions *sync.WaitGroup) {
	limit := maxLooks * e.opts.StuckAfter
	stalled := time.AfterFunc(limit, func() {
		_ = e.fail(storage.Errorf(storage.Other, "engine: the data disk is stalled: a compaction did not stop within %v", limit))
	})
	defer stalled.Stop()
	compactions.Wait()
}
