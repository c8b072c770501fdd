package badgercheck

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/ristretto/v2/z"
)

// TakeOver ends Badger's own compactors, after the compactions that they are running. From then on,
// writes stall unless the caller runs CompactNext. For compactions below level 0, merged stands in
// for the line that Badger logs when one is done.
func (c *Compactor) TakeOver(merged func()) {
	c.merged = merged
	(*field[*z.Closer](c.db, "closers", "compactors")).Signal()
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

// byOverlap returns the SSTables of a level, first those that rewrite the fewest keys of the next level
// for each of their own. It counts keys and not bytes, or deletions would seem too small to move.
func (c *Compactor) byOverlap(n int) []uint64 {
	for _, l := range c.levels[n : n+2] {
		l.mu.RLock()
		defer l.mu.RUnlock()
	}
	var ids []uint64
	cost := map[uint64]float64{}
	for _, t := range *c.levels[n].tables {
		ids = append(ids, t.ID())
		_, below := c.levels[n+1].find(rangeOf(t, t))
		for _, b := range below {
			cost[t.ID()] += float64(b.KeyCount()) / float64(t.KeyCount())
		}
	}
	slices.SortStableFunc(ids, func(a, b uint64) int { return cmp.Compare(cost[a], cost[b]) })
	return ids
}
