package lsm

import (
	"math"

	"github.com/dgraph-io/badger/v4"
)

// Badger merges level 0 by its number of SSTables, into a base level of a fixed size, and makes each
// further level ten times larger. A large store writes less with fewer levels of more even ratios, and
// with a level 0 that is about as large as the level that its merge rewrites.
const (
	// wideFrom is the size of the last level, in Badger's base levels, from which this file sizes the levels.
	wideFrom = 4
	// The ratio between two levels is at least minRatio, which bounds the space that old versions take.
	minRatio = 5
	// wideLevel0 is the most SSTables at which level 0 is merged, because a range read seeks in each.
	// Flushes wait at twice as many.
	wideLevel0 = 16
	// maxFileSize bounds the index that a compaction builds, and the memory that the repair of an SSTable takes.
	maxFileSize = 64 << 20
)

// SetMaxBase sets how large the base level of a large store may grow. The disk must have free space to rewrite
// that level together with a full level 0. With 0, the default, the levels have Badger's sizes.
func (t *Tree) SetMaxBase(bytes int64) { t.maxBase.Store(bytes) }

// Shape is the state of the levels and their limits.
type Shape struct {
	Levels []badger.LevelInfo
	// Level 0 is merged at Level0Due SSTables, and flushes wait at Level0Limit.
	Level0Due, Level0Limit int
}

// BadgerShape returns the shape of a store whose levels have Badger's sizes.
func BadgerShape(db *badger.DB) Shape {
	o := db.Opts()
	return Shape{Levels: db.Levels(), Level0Due: o.NumLevelZeroTables, Level0Limit: o.NumLevelZeroTablesStall}
}

// Shape returns the current shape.
func (t *Tree) Shape() Shape {
	s := BadgerShape(t.db)
	if maxBase := t.maxBase.Load(); maxBase > 0 && s.Levels[len(s.Levels)-1].Size >= wideFrom*t.badger.BaseLevelSize {
		s.widen(&t.badger, maxBase)
	}
	for i := range s.Levels {
		s.Levels[i].TargetFileSize = min(s.Levels[i].TargetFileSize, maxFileSize)
	}
	return s
}

func (s *Shape) widen(o *badger.Options, maxBase int64) {
	base := s.setTargets(o, maxBase)
	baseSize := s.Levels[base].TargetSize
	if zero := s.Levels[0]; zero.Size > 0 {
		needed := baseSize * int64(zero.NumTables) / zero.Size
		s.Level0Due = max(s.Level0Due, int(min(needed, wideLevel0)))
	}
	s.Level0Limit = max(s.Level0Limit, 2*wideLevel0)

	// A merge must not pass a level that has SSTables, or older versions would lie above newer ones.
	for i := base - 1; i > 0; i-- {
		if s.Levels[i].NumTables > 0 {
			base = i
		}
	}
	// As in Badger, a level yields to the next one if that is further over its target.
	below := 1.0
	for i := len(s.Levels) - 1; i >= 0; i-- {
		l := &s.Levels[i]
		l.IsBaseLevel, l.Score, l.Adjusted = i == base, 0, 0
		if i == len(s.Levels)-1 || i > 0 && i < base {
			continue
		}
		score := s.score(i, baseSize)
		if score >= 1 {
			l.Score, l.Adjusted = score, score/max(below, 1)
		}
		below = score
	}
}

// setTargets sizes the levels, and returns the first one that should have SSTables.
func (s *Shape) setTargets(o *badger.Options, maxBase int64) (base int) {
	last := len(s.Levels) - 1
	total := float64(s.Levels[last].Size)
	span := total / float64(maxBase)
	upper := min(max(1, int(math.Ceil(math.Log(span)/math.Log(float64(o.LevelSizeMultiplier))))), last-1)
	ratio := max(minRatio, math.Pow(span, 1/float64(upper)))
	for i := 1; i <= last; i++ {
		l := &s.Levels[i]
		l.TargetSize, l.TargetFileSize = 0, o.BaseTableSize
		if i >= last-upper {
			l.TargetSize = int64(total / math.Pow(ratio, float64(last-i)))
		}
		for size := o.BaseLevelSize; size < l.TargetSize; size *= int64(o.LevelSizeMultiplier) {
			l.TargetFileSize *= int64(o.TableSizeMultiplier)
		}
	}
	return last - upper
}

// score is how full a level is. It is due from 1.
func (s *Shape) score(level int, baseSize int64) float64 {
	switch l := s.Levels[level]; {
	case level == 0:
		return float64(l.NumTables) / float64(s.Level0Due)
	case l.NumTables == 0:
		return 0
	case l.TargetSize == 0:
		// The level is left from another shape. Level 0 merges into it, and must yield to it as it grows.
		return 1 + float64(l.Size)/float64(baseSize)
	default:
		return float64(l.Size) / float64(l.TargetSize)
	}
}
