package lsm

import (
	"bytes"
	"slices"

	"github.com/dgraph-io/badger/v4/table"
)

// Input estimates how much some compactions read, in plain bytes.
type Input struct{ Keys, Bytes int64 }

// Cost estimates the work of merging the input, in bytes.
func (in Input) Cost() int64 { return in.Bytes + in.Keys*keyCost }

func (in *Input) add(tables []*table.Table) {
	for _, s := range tables {
		in.Keys, in.Bytes = in.Keys+int64(s.KeyCount()), in.Bytes+plainSize(s)
	}
}

// memtableEntryBytes is about the least that a key takes in the memtable.
const memtableEntryBytes = 64

// Level0Input is the input of a merge of level 0 after a flush of the memtable.
func (t *Tree) Level0Input() (in Input) {
	t.memtable.mu.RLock()
	in.Bytes = t.MemtableBytes()
	t.memtable.mu.RUnlock()
	in.Keys = in.Bytes / memtableEntryBytes
	t.mu.Lock()
	defer t.mu.Unlock()
	in.add(*t.levels[0].tables)
	in.add(*t.levels[t.planLevel0Locked().to].tables)
	return in
}

// RangeInput is the input of CompactRanges for one range, without that of level 0.
func (t *Tree) RangeInput(keys KeyRange) (in Input) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for n := 1; n < len(t.levels); n++ {
		tables := overlapping(*t.levels[n].tables, keys)
		if in.add(tables); n < len(t.levels)-1 {
			in.add(tables) // they are read again to move on
		}
	}
	return in
}

// CompactRanges moves some ranges from all levels to the last one, which drops their deletions and old versions
// up to Options.OldestRead. It leaves out damaged SSTables. pause is as in CompactNext.
//
// It passes each compaction to run, which calls it with a limit on the stored size of its input, and may repeat it
// after an error.
func (t *Tree) CompactRanges(ranges []KeyRange, pause func(awaited bool), run func(compact func(limit int64) error) error) error {
	r := rangeCompactor{Tree: t, pause: pause, run: run, lastOld: t.lastID.Load()}
	err := r.step(func() *compaction {
		if !slices.ContainsFunc(*t.levels[0].tables, r.isOld) {
			return nil
		}
		return t.planLevel0Locked()
	})
	for level := 1; level < len(t.levels); level++ {
		for i := 0; i < len(ranges) && err == nil; i++ {
			err = r.compactRange(level, ranges[i])
		}
	}
	return err
}

type rangeCompactor struct {
	*Tree
	pause func(bool)
	run   func(func(int64) error) error
	// lastOld is the ID of the last SSTable from before the call.
	lastOld uint64
}

func (r *rangeCompactor) isOld(s *table.Table) bool { return s.ID() <= r.lastOld }

// step runs the compaction that plan returns, if any. plan is called under mu.
func (r *rangeCompactor) step(plan func() *compaction) error {
	return r.run(func(limit int64) error {
		return r.compact(func() (*compaction, error) {
			c := plan()
			if c == nil || r.damageOf(c) != nil {
				return nil, nil
			}
			c.throttle = r.pause
			return limited(c, limit)
		})
	})
}

// maxSplits is how often an SSTable may be split before it moves down: at each end of the range, and by its overlap.
const maxSplits = 3

// compactRange moves the SSTables of a range down by one level, or rewrites those of the last.
func (r *rangeCompactor) compactRange(level int, keys KeyRange) (err error) {
	for splits := 0; err == nil && bytes.Compare(keys.First, keys.Last) <= 0; {
		var done []byte // the last key that the step deals with, or nil for a split
		err = r.step(func() *compaction {
			tables := overlapping(*r.levels[level].tables, keys)
			if done = keys.Last; len(tables) == 0 {
				return nil
			}
			if done = rangeOf(tables[0]).Last; level == len(r.levels)-1 {
				if !r.isOld(tables[0]) {
					return nil
				}
				return r.planLocked(level, level, tables[:1])
			}
			down := r.planLocked(level, level+1, tables[:1])
			if split := r.planSplitLocked(down, keys); split != nil && splits < maxSplits {
				done = nil
				return split
			}
			return down
		})
		if splits++; done != nil {
			keys.First, splits = keyAfter(done), 0
		}
	}
	return err
}

// planSplitLocked returns a split that should precede a move down, or nil. The keys outside a narrow range would
// otherwise rewrite ten times their size in each level.
func (r *rangeCompactor) planSplitLocked(down *compaction, keys KeyRange) *compaction {
	split := r.planLocked(down.from, down.from, down.upper)
	wasteful := plainSize(down.lower...)-plainSize(overlapping(down.lower, keys)...) > plainSize(down.upper...)
	switch {
	case wasteful && bytes.Compare(split.keys.First, keys.First) < 0:
		split.boundary = keys.First
	case wasteful:
		split.boundary = keyAfter(keys.Last)
	case len(down.lower) <= 1 || plainSize(down.lower...) <= MaxOverlap*down.fileSize:
		return nil
	}
	return split
}

func keyAfter(key []byte) []byte { return append(slices.Clip(key), 0) }
