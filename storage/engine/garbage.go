package engine

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
)

// estimator measures the garbage in the SSTables by sampling them. It thus needs no lookup for each
// overwrite, and nothing that a crash could lose. It counts plain bytes.
type estimator struct {
	tree   *lsm.Tree
	levels func() []badger.LevelInfo
	// large is the length from which values are not in the SSTables.
	large, baseLevelSize int64
	disabled             bool
	// throttle paces one measurement, which calls pause between its slices and finish at its end.
	throttle func() (pause, finish func())
	// The rest of the dependencies are the Engine's fields and methods of the same names.
	maintenance *sync.WaitGroup
	closing     *atomic.Bool
	discarded   *atomic.Uint64
	observe     func(error) error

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
)

// leastGarbage is the least amount of overwritten versions that is worth a round.
var leastGarbage = 4 * leastReclaim

func sizeOfLevels(levels []badger.LevelInfo) (size int64) {
	for _, l := range levels {
		size += l.Size
	}
	return size
}

// size is that of all SSTables.
func (s *estimator) size() int64 { return sizeOfLevels(s.levels()) }

// garbage returns the estimate, less what compactions have freed since. size is that of the SSTables.
func (s *estimator) garbage(size int64) int64 {
	last := s.last.Load()
	if last == nil {
		return 0
	}
	return clamp(last.garbage-max(0, last.size-size), 0, size)
}

// mayHide is the most bytes of SSTables that were overwritten or deleted since estimator.writes had a value.
func (s *estimator) mayHide(since int64) int64 {
	return (s.writes - since) * s.large
}

// renew measures again in the background, if the estimate may be outdated. durable is the last checkpoint.
func (s *estimator) renew(durable uint64) {
	if s.running.Load() || s.closing.Load() || s.disabled {
		return
	}
	next := estimate{size: s.size(), writes: s.writes, discarded: s.discarded.Load(), durable: durable}
	if next.size < leastGarbage {
		s.last.Store(nil)
		return
	}
	if last := s.last.Load(); last != nil {
		changed := s.mayHide(last.writes) + max(next.size-last.size, last.size-next.size)
		viewClosed := last.discarded < min(last.durable, next.discarded)
		if changed < max(leastReclaim, next.size/estimateShare) && !viewClosed {
			return
		}
	}
	s.running.Store(true)
	s.maintenance.Go(func() {
		defer s.running.Store(false)
		pause, finish := s.throttle()
		defer finish()
		var err error
		next.garbage, err = s.tree.Garbage(storeSamples, pause)
		_ = s.observe(err) // after an error the estimate is too low
		s.last.Store(&next)
	})
}

// excessGarbage reports whether garbage must be compacted even under load. Ordinary compactions stay below
// this limit, unless small writes hide large values.
func (s *estimator) excessGarbage() bool {
	levels := s.levels()
	size := sizeOfLevels(levels)
	return size-levels[0].Size > 2*(size-s.garbage(size)+s.baseLevelSize)
}

// liveTableBytes is a cautious estimate of the most that any compaction writes.
func (s *estimator) liveTableBytes() int64 {
	size := s.size()
	if garbage := s.garbage(size); garbage > 0 {
		return size - garbage + size/reclaimShare
	}
	return math.MaxInt64
}
