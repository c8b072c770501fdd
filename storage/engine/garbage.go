package engine

import (
	"errors"
	"math"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
)

// estimator measures the garbage in the SSTables by sampling them. It thus needs no lookup for each
// overwrite, and nothing that a crash could lose.
type estimator struct {
	last    atomic.Pointer[estimate]
	running atomic.Bool
	// writes counts the keys that were flushed since Open. It belongs to the flusher's goroutine.
	writes int64
}

// estimate is the garbage among size bytes of SSTables, and the state of the engine before it was measured.
type estimate struct {
	garbage, size, writes int64
	discarded, durable    uint64
}

const (
	// storeSamples gives a standard error of at most 3% of the store.
	storeSamples, tableSamples = 256, 32
	// The estimate is renewed once 1/estimateShare of the store may have changed.
	estimateShare = 32
	// An idle store is compacted if 1/idleGarbageShare of it is garbage.
	idleGarbageShare = 7
)

// leastGarbage is the least amount of overwritten versions that is worth a round.
var leastGarbage = 4 * leastReclaim

func sizeOfLevels(levels []badger.LevelInfo) (size int64) {
	for _, l := range levels {
		size += l.Size
	}
	return size
}

// garbage returns the estimate, less what compactions have freed since. size is that of the SSTables.
func (s *estimator) garbage(size int64) int64 {
	last := s.last.Load()
	if last == nil {
		return 0
	}
	return clamp(last.garbage-max(0, last.size-size), 0, size)
}

// mayHide is the most bytes of SSTables that were overwritten or deleted since estimator.writes had a value.
func (e *Engine) mayHide(since int64) int64 {
	return (e.estimator.writes - since) * int64(e.opts.large)
}

// estimateGarbage renews the estimate in the background, if it may be outdated.
func (e *Engine) estimateGarbage() {
	s := &e.estimator
	if s.running.Load() || e.closing.Load() || e.opts.IgnoreDamage {
		return
	}
	next := estimate{size: sizeOfLevels(e.db.Levels()), writes: s.writes, discarded: e.discarded.Load(), durable: e.durable}
	if next.size < leastGarbage {
		s.last.Store(nil)
		return
	}
	if last := s.last.Load(); last != nil {
		changed := e.mayHide(last.writes) + max(next.size-last.size, last.size-next.size)
		viewClosed := last.discarded < min(last.durable, next.discarded)
		if changed < max(leastReclaim, next.size/estimateShare) && !viewClosed {
			return
		}
	}
	s.running.Store(true)
	e.reclaimer.done.Go(func() {
		defer s.running.Store(false)
		paced := throttle{engine: e}
		defer paced.unthrottled.finish()
		var err error
		next.garbage, err = e.tree.Garbage(storeSamples, func() { paced.pause(false) })
		_ = e.observe(err) // after an error the estimate is too low
		s.last.Store(&next)
	})
}

// excessGarbage reports whether garbage must be compacted even under load. Ordinary compactions stay below
// this limit, unless small writes hide large values.
func (e *Engine) excessGarbage() bool {
	levels := e.db.Levels()
	size := sizeOfLevels(levels)
	return size-levels[0].Size > 2*(size-e.estimator.garbage(size)+e.plan.badger.BaseLevelSize)
}

// fullRoundDue reports whether the garbage is worth a full round.
func (e *Engine) fullRoundDue(tight bool) bool {
	r, size := &e.reclaimer, sizeOfLevels(e.db.Levels())
	garbage := e.estimator.garbage(size)
	if garbage < max(leastGarbage, size/idleGarbageShare) {
		return false
	}
	// Garbage that the last round could not free must not start one round after another.
	if r.hadFull && e.mayHide(r.writesAtFull) < garbage/2 {
		return false
	}
	return tight || r.idle() || e.excessGarbage()
}

// liveTableBytes is a cautious estimate of the most that any compaction writes.
func (e *Engine) liveTableBytes() int64 {
	size := sizeOfLevels(e.db.Levels())
	if garbage := e.estimator.garbage(size); garbage > 0 {
		return size - garbage + size/reclaimShare
	}
	return math.MaxInt64
}

// rewriteLastLevel drops the versions that reached the last level while a checkpoint or a View needed them.
func (e *Engine) rewriteLastLevel() (postponed error) {
	r := &e.reclaimer
	for _, t := range e.tree.Tables() {
		if t.Level < e.plan.badger.MaxLevels-1 || r.sampled[t.ID] {
			continue
		}
		if !r.allowed.Load() || t.MaxVersion > e.discarded.Load() {
			postponed = errPostponed
			continue
		}
		garbage, err := e.tree.GarbageWithin(t.ID, tableSamples)
		if err = e.observe(err); err == nil && garbage*reclaimShare >= 1 {
			_, err = e.mergeTable(t, nil)
		}
		switch {
		case err == nil:
			r.sampled[t.ID] = true
		case errors.Is(err, errPostponed):
			postponed = err
		default:
			return err
		}
	}
	return postponed
}
