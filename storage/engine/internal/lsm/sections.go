package lsm

import (
	"bytes"
	"math"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// An SSTable has one codec, so a large section gets its own SSTables in the last level. Those of a log are then
// never rewritten:
//
//   - No SSTable above them spans their first or last key, so none takes them into a merge of other keys.
//   - New records overlap nothing, and go from a merge of level 0 straight to the last level.
//   - Deletions wait above an SSTable until they reach its end. Their merge then has no output.

// ManyTables is the number of SSTables in the last level from which small ones are avoided at the cost of more
// writes. Each takes a file descriptor and a mapping.
const ManyTables = 4096

// minRun returns how many plain bytes of a section are worth SSTables of their own.
func minRun(levels []badger.LevelInfo) int64 {
	last := levels[len(levels)-1]
	if last.NumTables >= ManyTables {
		return last.TargetFileSize * 3 / 4
	}
	return last.TargetFileSize / 4
}

// enterSection decides whether the keys from one on, to the end of its section, get their own SSTables.
func (o *output) enterSection(key []byte) {
	s := o.tree.opts.Section(key)
	if o.section, o.separate = (Section{}), false; s.Kind == Ordinary || o.to == 0 {
		return
	}
	o.section = Section{bytes.Clone(s.Prefix), s.Kind}
	run := KeyRange{key, s.end()}
	if len(o.below) == 0 {
		o.separate = s.has(o.keys.First) && s.has(o.keys.Last) || o.inputBytes(run) >= o.minRun
	} else if s.Kind == Log && !overlapsAny(o.below, run) {
		o.separate = o.inputBytes(run) >= o.minRun
	}
}

func overlapsAny(levels [][]*table.Table, keys KeyRange) bool {
	return slices.ContainsFunc(levels, func(level []*table.Table) bool { return len(overlapping(level, keys)) > 0 })
}

// inputBytes estimates the plain size of a range in the input, from the number of its blocks. It ignores damage,
// which the merge will meet itself.
func (o *output) inputBytes(keys KeyRange) (bytes int64) {
	var buf indexBuffer
	for _, s := range slices.Concat(o.upper, overlapping(o.lower, keys)) {
		r, err := o.tree.reader(s)
		if err != nil || !rangeOf(s).overlaps(keys) {
			continue
		}
		first, _ := r.search(&buf, y.KeyWithTs(keys.First, math.MaxUint64))
		last, _ := r.search(&buf, y.KeyWithTs(keys.Last, 0))
		bytes += plainSize(s) * int64(last-first) / int64(r.index.blocks)
	}
	return bytes
}

// logsBelow returns the SSTables of logs whose boundaries the output of a compaction must not span.
func (t *Tree) logsBelow(c *compaction) []*table.Table {
	if c.to == 0 || len(c.below) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.below[len(c.below)-1]), func(s *table.Table) bool { return !t.isLog(s) })
}

// nextLogBoundary returns the next key after one at which an SSTable of a log begins or has ended, or nil.
func (o *output) nextLogBoundary(key []byte) []byte {
	for ; len(o.logs) > 0; o.logs = o.logs[1:] {
		switch keys := rangeOf(o.logs[0]); {
		case bytes.Compare(key, keys.First) < 0:
			return keys.First
		case bytes.Compare(key, keys.Last) <= 0:
			return keyAfter(keys.Last)
		}
	}
	return nil
}

// lowerLocked returns the SSTables of a level that a merge of some others into it rewrites. The new records and
// deletions of a log overlap nothing, so they join a small predecessor. Otherwise each merge could add a small SSTable.
func (t *Tree) lowerLocked(level int, upper []*table.Table, minRun int64) []*table.Table {
	tables, keys := *t.levels[level].tables, rangeOf(upper...)
	if s := t.opts.Section(keys.First); s.Kind == Log {
		earlier := overlapping(tables, KeyRange{s.Prefix, keys.First})
		if n := len(earlier); n > 0 && t.isLog(earlier[n-1]) && plainSize(earlier[n-1]) < minRun {
			keys.First = rangeOf(earlier[n-1]).First
		}
	}
	return overlapping(tables, keys)
}

// endsInsideLog reports whether an SSTable has only keys of a log, and ends before one below it does.
func (t *Tree) endsInsideLog(s, below *table.Table) bool {
	return bytes.Compare(rangeOf(s).Last, rangeOf(below).Last) < 0 && t.isLog(s) && t.isLog(below)
}

// planExpiredLocked plans a move of deletions that cover the rest of a log's SSTable in the last level, or returns
// ErrBusy. They are small, so their level might never become due.
func (t *Tree) planExpiredLocked(pause func(bool)) (*compaction, error) {
	last := len(t.levels) - 1
	for n := last - 1; n > 0; n-- {
		for _, s := range *t.levels[n].tables {
			if t.mu.deletions[s.ID()] == 0 || s.MaxVersion() > t.opts.OldestRead() || !t.isLog(s) {
				continue
			}
			below := overlapping(*t.levels[last].tables, rangeOf(s))
			if len(below) == 0 || t.endsInsideLog(s, below[0]) || !t.isLog(below[0]) {
				continue
			}
			c := t.planLocked(n, n+1, []*table.Table{s})
			if c.throttle = pause; !t.conflictsLocked(c) && t.damageOf(c) == nil {
				return c, nil
			}
		}
	}
	return nil, ErrBusy
}

// place assigns the outputs of a compaction to levels. Those with new records of a log go to the last one, unless
// another compaction may put something in between. done must be called after the commit.
func (t *Tree) place(c *compaction, outputs []*table.Table) (added byLevel, done func()) {
	added, last := byLevel{}, len(t.levels)-1
	var reserved []*compaction
	for _, s := range outputs {
		level := c.to
		// A deletion in the last level would stay until its SSTable is rewritten.
		if c.to > 0 && c.to < last && t.isLog(s) && plainSize(s) >= c.minRun && s.StaleDataSize() == 0 {
			if move := t.reserveMove(c, rangeOf(s)); move != nil {
				level, reserved = last, append(reserved, move)
			}
		}
		added[level] = append(added[level], s)
	}
	return added, func() {
		for _, move := range reserved {
			t.unreserve(move)
		}
	}
}

// reserveMove reserves a range in all levels below a compaction, if they have nothing there. Otherwise it returns nil.
func (t *Tree) reserveMove(c *compaction, keys KeyRange) *compaction {
	move, _ := t.reserve(func() (*compaction, error) {
		for _, l := range t.levels[c.to+1:] {
			if len(overlapping(*l.tables, keys)) > 0 {
				return nil, ErrBusy
			}
		}
		// It waits for nothing, so it must not hurry the compactions that it meets.
		return &compaction{from: c.to + 1, to: len(t.levels) - 1, keys: keys, throttle: func(bool) {}}, nil
	})
	return move
}
