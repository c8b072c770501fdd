package lsm

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// Errors of a compaction that has not started.
var (
	ErrBusy     = errors.New("lsm: the SSTables are being compacted, or are damaged")
	ErrTooLarge = errors.New("lsm: the compaction exceeds its limit")
	// ErrLargeOverlap says that an SSTable should be split before it moves down.
	ErrLargeOverlap = fmt.Errorf("%w: it overlaps too much of the next level", ErrTooLarge)
)

// A compaction frees its input only at its end, so an SSTable with keys on both sides of an idle partition
// must not rewrite all of that. An output ends before it overlaps more than outputOverlap files' worth of the
// next level. An SSTable that has come to overlap more than MaxOverlap is split before it moves down.
const outputOverlap, MaxOverlap = 10, 16

// compaction merges SSTables into level to. While it runs, it has exclusive use of its keys in all
// levels from from to to, except that flushes add to level 0.
type compaction struct {
	from, to int
	keys     KeyRange
	// upper is the input of level from, and lower that of level to if that is another.
	upper, lower []*table.Table
	// The output serves reads at the timestamps from oldestRead to newest. oldestRead is asked for each key, so
	// that a view which closes during a compaction does not keep its versions in the rest of the output.
	oldestRead func() uint64
	newest     uint64
	// dropped is the keys that the output omits.
	dropped Spans
	// reserve replaces Options.Reserve, unless it is nil.
	reserve func(bytes int64) (done func(), err error)

	// An output ends at fileSize plain bytes, at maxOverlap plain bytes of the next level, and before boundary.
	fileSize, maxOverlap int64
	boundary             []byte
	// lastFileSize is the fileSize of the last level, and minRun the least of a section that gets its own SSTables there.
	lastFileSize, minRun int64
	// below is the SSTables of each level below to, at the start. Keys only move down, so no other key
	// can arrive there before the end.
	below [][]*table.Table

	// throttle is the argument of CompactNext, and nil for other compactions.
	throttle func(awaited bool)
	awaited  atomic.Bool
}

func (c *compaction) pause() {
	if c.throttle != nil {
		c.throttle(c.awaited.Load())
	}
}

func noPause() {}

func keepAll() (oldestRead uint64) { return 0 }

func (c *compaction) inputs() []*table.Table { return slices.Concat(c.upper, c.lower) }

// MergeLevel0 merges all SSTables of level 0 into the base level.
func (t *Tree) MergeLevel0() error {
	return t.compact(func() (*compaction, error) { return t.planLevel0Locked(), nil })
}

func (t *Tree) planLevel0Locked() *compaction {
	// All levels above the base level are empty.
	base := slices.IndexFunc(t.Shape().Levels, func(l badger.LevelInfo) bool { return l.IsBaseLevel })
	return t.planLocked(0, base, *t.levels[0].tables)
}

// MergingLevel0 reports whether a merge of level 0 is running.
func (t *Tree) MergingLevel0() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.mu.running, func(c *compaction) bool { return c.from == 0 && c.to > 0 })
}

// Level0Damage returns the damage that prevents MergeLevel0, or nil.
func (t *Tree) Level0Damage() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.damageOf(t.planLevel0Locked())
}

func (t *Tree) damageOf(c *compaction) (err error) {
	for _, s := range c.inputs() {
		err = cmp.Or(err, t.opts.Damage(s.Filename()))
	}
	return err
}

// DropAfter replaces an SSTable with one that lacks the versions after ts, and has all others.
func (t *Tree) DropAfter(level int, id, ts uint64) error {
	return t.compact(func() (*compaction, error) {
		c := t.planLocked(level, level, t.levels[level].withID(id))
		c.oldestRead, c.newest = keepAll, ts
		c.fileSize, c.maxOverlap = plainSize(c.upper...)*9/8+1<<10, math.MaxInt64
		return c, nil
	})
}

// MergeDown merges an SSTable into the next level, if the input is at most limit stored bytes and MaxOverlap files'
// worth. level is neither the first nor the last.
func (t *Tree) MergeDown(level int, id uint64, limit int64) error {
	return t.compact(func() (*compaction, error) {
		c := t.planLocked(level, level+1, t.levels[level].withID(id))
		if plainSize(c.inputs()...) > MaxOverlap*c.fileSize {
			return nil, ErrLargeOverlap
		}
		return limited(c, limit)
	})
}

// Rewrite replaces an SSTable below level 0 with others of about fileSize plain bytes in the same level.
func (t *Tree) Rewrite(level int, id uint64, fileSize int64) error {
	return t.compact(func() (*compaction, error) {
		c := t.planLocked(level, level, t.levels[level].withID(id))
		c.fileSize = max(fileSize, 1<<10)
		return c, nil
	})
}

// SplitAt splits the SSTable of the last level that spans a key, if there is one and it has at most
// limit bytes.
func (t *Tree) SplitAt(key []byte, limit int64) error {
	return t.compact(func() (*compaction, error) {
		last := len(t.levels) - 1
		c := t.planLocked(last, last, overlapping(*t.levels[last].tables, KeyRange{key, key}))
		if c.boundary = key; len(c.upper) == 0 {
			return nil, nil
		}
		return limited(c, limit)
	})
}

func limited(c *compaction, limit int64) (*compaction, error) {
	if storedSize(c.inputs()...) > limit {
		return nil, ErrTooLarge
	}
	return c, nil
}

// withID returns the level's SSTable with an ID, or none.
func (l level) withID(id uint64) []*table.Table {
	if i := slices.IndexFunc(*l.tables, func(s *table.Table) bool { return s.ID() == id }); i >= 0 {
		return (*l.tables)[i : i+1]
	}
	return nil
}

func (t *Tree) planLocked(from, to int, upper []*table.Table) *compaction {
	levels := t.Shape().Levels
	c := &compaction{from: from, to: to, upper: upper, fileSize: levels[to].TargetFileSize, oldestRead: t.opts.OldestRead, newest: math.MaxUint64}
	c.lastFileSize, c.minRun = levels[len(levels)-1].TargetFileSize, minRun(levels)
	if from != to {
		c.lower = t.lowerLocked(to, upper, c.minRun)
	}
	c.keys = rangeOf(c.inputs()...)
	for _, l := range t.levels[to+1:] {
		c.below = append(c.below, overlapping(*l.tables, c.keys))
	}
	if len(c.below) > 0 {
		c.maxOverlap = outputOverlap * levels[to+1].TargetFileSize
	}
	return c
}

// planRewriteLocked plans the replacement of an SSTable in its own level.
func (t *Tree) planRewriteLocked(level int, s *table.Table) *compaction {
	c := t.planLocked(level, level, t.levels[level].withID(s.ID()))
	if level == 0 { // its deletions may hide keys of the same level, which must not get more SSTables either
		c.oldestRead, c.fileSize, c.maxOverlap = keepAll, 2*plainSize(s)+1<<10, math.MaxInt64
	}
	return c
}

// compact runs the compaction that plan returns, if any. plan is called under mu.
func (t *Tree) compact(plan func() (*compaction, error)) error {
	return t.exclusively(func() (*compaction, error) {
		c, err := plan()
		if c != nil && (len(c.upper) == 0 || t.damageOf(c) != nil) {
			return nil, ErrBusy
		}
		return c, err
	}, func(c *compaction) error {
		if c.from == 0 && c.to > 0 {
			defer t.level0Work.Store(0)
		}
		inputs := c.inputs()
		y.NumCompactionTablesAdd(true, int64(len(inputs)))
		defer y.NumCompactionTablesAdd(true, -int64(len(inputs)))
		outputs, err := t.merge(c)
		if err != nil {
			return err
		}
		added, done := t.place(c, outputs)
		defer done()
		for level, tables := range added {
			y.NumBytesCompactionWrittenAdd(true, "l"+strconv.Itoa(level), storedSize(tables...))
		}
		return t.commit(added, inputs, c.pause)
	})
}

// exclusively calls plan under mu, and then run with the keys and levels of the plan reserved.
func (t *Tree) exclusively(plan func() (*compaction, error), run func(*compaction) error) error {
	c, err := t.reserve(plan)
	if c == nil {
		return err
	}
	defer t.unreserve(c)
	return run(c)
}

func (t *Tree) unreserve(c *compaction) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.running = slices.DeleteFunc(t.mu.running, func(other *compaction) bool { return other == c })
}

func (t *Tree) reserve(plan func() (*compaction, error)) (*compaction, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, err := plan()
	if c == nil {
		return nil, err
	}
	if t.conflictsLocked(c) {
		err = ErrBusy
	}
	if err != nil {
		return nil, err
	}
	t.mu.running = append(t.mu.running, c)
	return c, nil
}

// conflictsLocked reports whether other compactions use the keys of c. It hurries them, unless c is throttled.
func (t *Tree) conflictsLocked(c *compaction) (found bool) {
	for _, other := range t.mu.running {
		if other != c && c.from <= other.to && other.from <= c.to && c.keys.overlaps(other.keys) {
			found = true
			if c.throttle == nil {
				other.awaited.Store(true)
			}
		}
	}
	return found
}
