package engine

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
)

// A cleanup removes the deletions and old versions that reads keep skipping, as at the head of a queue. It
// starts once those reads have wasted as much work as it will take. So it at most doubles their cost, even
// if the range is never read again. Costs are estimated in skips.
const (
	// cleanupCost is for the syncs and files of any cleanup, and flushedKeyCost for each key of the delta.
	cleanupCost, flushedKeyCost = 100_000, 16
	// bytesPerSkip makes merging an entry cost twice as much as skipping it, so that a single pass over a range
	// does not start a cleanup.
	bytesPerSkip = skipBytes / 2
	// sliceCost is for the work of a compaction between two pauses.
	sliceCost = 512
)

const (
	// The pause after a cleanup is reclaimPauseFactor times its duration, within these limits.
	minCleanupPause, maxCleanupPause = 500 * time.Millisecond, time.Minute
	// minCheckPause replaces the lower limit if no cleanup was due.
	minCheckPause = 20 * time.Millisecond
	// A cleanup polls while it waits for older views to close, or for other compactions of its SSTables.
	cleanupPoll, viewTimeout, busyTimeout = 20 * time.Millisecond, time.Second, 5 * time.Minute
)

func mergeCost(in lsm.Input) int64 { return in.Cost() / bytesPerSkip }

// runCleanup ends with the compactors, and thus before the flusher.
func (e *Engine) runCleanup() {
	for c := &e.compactors; ; {
		select {
		case <-c.ctx.Done():
			return
		case <-e.skips.noted:
		}
		began, least := time.Now(), minCheckPause
		wasDue, err := e.cleanUpIfDue()
		if wasDue {
			least = minCleanupPause
		}
		pause := min(max(reclaimPauseFactor*time.Since(began), least), maxCleanupPause)
		if err != nil && c.ctx.Err() == nil {
			pause = maxCleanupPause
			e.opts.Logger.Info("postponed the cleanup of deletions that slow down reads", "reason", err, "after", pause)
		}
		if c.sleep(pause) != nil {
			return
		}
	}
}

func (e *Engine) cleanUpIfDue() (wasDue bool, _ error) {
	e.mu.RLock()
	active := e.deltas.Load().active
	flushCost := cleanupCost + flushedKeyCost*int64(active.written) + active.bytes/bytesPerSkip
	e.mu.RUnlock()
	ranges, unflushed := e.skips.counts(e.cache.freezes.Load())
	due := e.dueRanges(ranges, flushCost)
	if len(due) == 0 && unflushed < flushCost {
		return false, nil
	}
	// The remaining space is for the reclaimer, which runs under any load by then.
	if _, spaceState, err := e.Space(); err != nil || spaceState >= Tight {
		return true, cmp.Or(err, ErrDiskFull)
	}
	if len(due) > 0 {
		return true, e.cleanUp(due)
	}
	defer e.skips.reset(nil, 0)
	return true, e.onFlusher(e.flushAll)
}

// dueRanges returns the ranges whose skips exceed the cost of their own SSTables, if the excess also covers
// what they share: the flush and the merge of level 0.
func (e *Engine) dueRanges(ranges []skippedRange, flushCost int64) (due []lsm.KeyRange) {
	if e.tree == nil { // Badger cannot compact a range
		return nil
	}
	oldestView := e.views.oldest()
	var excess int64
	for _, r := range ranges {
		if cost := mergeCost(e.tree.RangeInput(r.keys)); r.skips > cost && r.hiddenAt <= oldestView {
			due, excess = append(due, r.keys), excess+r.skips-cost
		}
	}
	if excess < flushCost || excess < flushCost+mergeCost(e.tree.Level0Input()) {
		return nil
	}
	return due
}

// cleanUp makes a checkpoint, because a crash must not need what it drops, and compacts the ranges.
func (e *Engine) cleanUp(ranges []lsm.KeyRange) error {
	var durable uint64
	e.skips.begin()
	defer func() { e.skips.reset(ranges, durable) }()
	err := e.onFlusher(func() error {
		err := e.checkpointToTable()
		durable = e.durable
		return err
	})
	// The reads that have caused the cleanup are probably still going on.
	for waited := time.Duration(0); err == nil && e.discarded.Load() < durable && waited < viewTimeout; waited += cleanupPoll {
		err = e.compactors.sleep(cleanupPoll)
		e.moveDiscard(durable)
	}
	if err != nil {
		return err
	}
	t := throttle{engine: e}
	return e.tree.CompactRanges(ranges, t.pause, func(compact func(limit int64) error) error {
		for waited := time.Duration(0); ; waited += cleanupPoll {
			err := e.retryCompaction(func() error {
				defer t.unthrottled.finish()
				return compact(e.spareBytes())
			})
			if errors.Is(err, lsm.ErrTooLarge) {
				return ErrDiskFull
			}
			if !errors.Is(err, lsm.ErrBusy) || waited >= busyTimeout {
				signal(e.compactors.wakeups) // one may have waited for these SSTables
				signal(e.compactors.progress)
				return cmp.Or(err, context.Cause(e.compactors.ctx))
			}
			if err := e.compactors.sleep(cleanupPoll); err != nil {
				return err
			}
		}
	})
}
