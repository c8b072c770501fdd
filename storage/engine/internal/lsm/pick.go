package lsm

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
)

// CompactNext runs the most urgent compaction that can start, and reports whether there was one. It
// may be called concurrently. It calls pause between short slices of work. awaited says that a caller of
// another method has needed the same SSTables.
//
// It chooses the level by the scores in Shape. Within a level, Badger would take the SSTable whose newest
// version is the oldest. Flushes are in key order, so that is nearly always the one with the lowest keys.
// The other keys then never leave the level, and small SSTables rewrite most of the next one again and again.
func (t *Tree) CompactNext(pause func(awaited bool)) (bool, error) {
	shape := t.Shape()
	due := slices.DeleteFunc(shape.Levels, func(l badger.LevelInfo) bool {
		// A full level 0 is the last resort, because damage may keep the more urgent levels from moving.
		full := l.Level == 0 && l.NumTables >= shape.Level0Limit
		return l.Score < 1 || l.Adjusted < 1 && !full
	})
	slices.SortFunc(due, func(a, b badger.LevelInfo) int { return cmp.Compare(b.Adjusted, a.Adjusted) })
	if len(due) == 0 && t.readsJustifyMerge() {
		due = append(due, badger.LevelInfo{Level: 0})
	}
	for _, l := range due {
		if err := t.compactLevel(l.Level, pause); !errors.Is(err, ErrBusy) {
			return err == nil, err
		}
	}
	if err := t.compact(func() (*compaction, error) { return t.planExpiredLocked(pause) }); !errors.Is(err, ErrBusy) {
		return err == nil, err
	}
	return false, nil
}

// mergeOverhead is the cost of the syncs and files of a merge, in bytes of input.
const mergeOverhead = 32 << 20

// noteLevel0Seeks records that a range read seeks in some SSTables of level 0. After a merge it would seek in one.
func (t *Tree) noteLevel0Seeks(tables int) {
	if tables > 1 {
		t.level0Work.Add(int64((tables - 1) * t.badger.BlockSize))
	}
}

// readsJustifyMerge reports whether reads have spent as much time in level 0 as its merge would take. Otherwise
// a store that gets few writes would keep up to wideLevel0 SSTables there. A disk without space for large levels
// gets no optional merges.
func (t *Tree) readsJustifyMerge() bool {
	work := t.level0Work.Load() - mergeOverhead
	if work <= 0 || t.maxBase.Load() == 0 {
		return false
	}
	return work > t.Level0Input().Cost()
}

func (t *Tree) compactLevel(n int, pause func(bool)) error {
	throttled := func(c *compaction) (*compaction, error) {
		c.throttle = pause
		return c, nil
	}
	if n == 0 {
		return t.compact(func() (*compaction, error) { return throttled(t.planLevel0Locked()) })
	}
	for _, id := range t.byOverlap(n) {
		err := t.compact(func() (*compaction, error) {
			c := t.planLocked(n, n+1, t.levels[n].withID(id))
			if len(c.lower) > 1 && plainSize(c.lower...) > MaxOverlap*c.fileSize {
				c = t.planLocked(n, n, c.upper)
			}
			return throttled(c)
		})
		if !errors.Is(err, ErrBusy) {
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
func (t *Tree) byOverlap(n int) []uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	var ids []uint64
	cost := map[uint64]float64{}
	run := minRun(t.Shape().Levels)
	for _, s := range *t.levels[n].tables {
		// The index records only the size of the deletions, as the key's length plus 8 for each.
		deletions := min(float64(s.KeyCount()), float64(t.mu.deletions[s.ID()])/float64(len(s.Smallest())+8))
		rewritten := -deletionWeight * deletions
		for _, below := range t.lowerLocked(n+1, []*table.Table{s}, run) {
			if rewritten += float64(below.KeyCount()); n+2 == len(t.levels) && t.endsInsideLog(s, below) {
				rewritten = math.Inf(1)
			}
		}
		ids, cost[s.ID()] = append(ids, s.ID()), rewritten/float64(s.KeyCount())
	}
	slices.SortStableFunc(ids, func(a, b uint64) int { return cmp.Compare(cost[a], cost[b]) })
	return ids
}
