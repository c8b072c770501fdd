package lsm

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/ristretto/v2/z"
)

// TakeOver replaces Badger's compactors with as many goroutines that run work. That must call CompactNext
// until stop is closed, or writes stall. Closing Badger stops them after its memtables are written, and waits.
//
// For compactions below level 0, merged stands in for the line that Badger logs when one is done.
func (c *Compactor) TakeOver(work func(stop <-chan struct{}), merged func()) {
	c.merged = merged
	closer, workers := field[*z.Closer](c.db, "closers", "compactors"), c.db.Opts().NumCompactors
	badgers, ours := *closer, z.NewCloser(workers+1)
	*closer = ours
	badgers.Signal()
	go func() {
		defer ours.Done()
		badgers.Wait() // for the compactions that they have begun
	}()
	for range workers {
		go func() {
			defer ours.Done()
			work(ours.HasBeenClosed())
		}()
	}
}

// CompactNext runs the most urgent compaction that can start, and reports whether there was one. It
// may be called concurrently.
//
// It chooses the level by Badger's scores. Within a level, Badger would take the SSTable whose newest
// version is the oldest. Flushes are in key order, so that is nearly always the one with the lowest keys.
// The other keys then never leave the level, and small SSTables rewrite most of the next one again and again.
func (c *Compactor) CompactNext() (bool, error) {
	due := slices.DeleteFunc(c.db.Levels(), func(l badger.LevelInfo) bool { return l.Score < 1 || l.Adjusted < 1 })
	slices.SortFunc(due, func(a, b badger.LevelInfo) int { return cmp.Compare(b.Adjusted, a.Adjusted) })
	for _, l := range due {
		if err := c.compactLevel(l.Level); !errors.Is(err, ErrBusy) {
			return err == nil, err
		}
	}
	return false, nil
}

func (c *Compactor) compactLevel(n int) error {
	if n == 0 {
		return c.mergeLevel0(scheduledID)
	}
	for _, id := range c.byOverlap(n) {
		if err := c.mergeDown(scheduledID, n, id, math.MaxInt64); !errors.Is(err, ErrBusy) {
			return err
		}
	}
	return ErrBusy
}

// deletionWeight is how many rewritten keys a deletion is worth. Appended keys overlap nothing, so without
// it they would always go first, and the values behind a queue's deletions would never be freed.
const deletionWeight = 4

// byOverlap returns the SSTables of a level, first those that rewrite the fewest keys of the next level
// for each of their own.
func (c *Compactor) byOverlap(n int) []uint64 {
	for _, l := range c.levels[n : n+2] {
		l.mu.RLock()
		defer l.mu.RUnlock()
	}
	var ids []uint64
	cost := map[uint64]float64{}
	for _, t := range *c.levels[n].tables {
		rewritten := -deletionWeight * deletionsIn(t)
		_, below := c.levels[n+1].find(rangeOf(t, t))
		for _, b := range below {
			rewritten += float64(b.KeyCount())
		}
		ids, cost[t.ID()] = append(ids, t.ID()), rewritten/float64(t.KeyCount())
	}
	slices.SortStableFunc(ids, func(a, b uint64) int { return cmp.Compare(cost[a], cost[b]) })
	return ids
}

// deletionsIn is an estimate. Badger records only their size, as the key's length plus 8 for each.
func deletionsIn(t *table.Table) float64 {
	return min(float64(t.KeyCount()), float64(t.StaleDataSize())/float64(len(t.Smallest())+8))
}
