package lsm

import (
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

// widened returns the shape of a store whose levels have the given sizes in MiB, with a base level of at most 200.
func widened(level0Tables int, sizes [7]int64) Shape {
	s := Shape{Level0Due: 8, Level0Limit: 16}
	for i, size := range sizes {
		s.Levels = append(s.Levels, badger.LevelInfo{Level: i, Size: size << 20, NumTables: int(size)})
	}
	s.Levels[0].NumTables = level0Tables
	s.widen(new(badger.DefaultOptions("").WithBaseLevelSize(64<<20)), 200<<20)
	return s
}

func TestLevelsGrowByEvenRatios(t *testing.T) {
	for total, want := range map[int64][]int64{
		300:     {60, 300},
		1000:    {200, 1000},
		1800:    {200, 1800},
		2500:    {100, 500, 2500},
		12800:   {200, 1600, 12800},
		1 << 40: nil, // more than the levels can span
	} {
		var got []int64
		s := widened(0, [7]int64{6: total})
		for _, l := range s.Levels[1:] {
			if l.TargetSize > 0 {
				got = append(got, (l.TargetSize+1<<19)>>20)
			}
		}
		if want != nil && !slices.Equal(got, want) || !s.Levels[len(s.Levels)-len(got)].IsBaseLevel || got[0] > 200 {
			t.Errorf("a store of %d MiB has the targets %v, want %v: %+v", total, got, want, s.Levels)
		}
	}
}

func TestLevel0IsDueByBytes(t *testing.T) {
	for _, tt := range []struct {
		name   string
		tables int
		sizes  [7]int64
		due    bool
	}{
		{"smaller than the base level", 8, [7]int64{0: 80, 5: 190, 6: 1000}, false},
		{"as large as the base level", 10, [7]int64{0: 200, 5: 190, 6: 1000}, true},
		{"too few SSTables", 7, [7]int64{0: 400, 5: 190, 6: 1000}, false},
		{"too many SSTables", 16, [7]int64{0: 16, 5: 190, 6: 1000}, true},
		{"the base level goes first", 16, [7]int64{0: 160, 5: 300, 6: 1000}, false},
	} {
		if l := widened(tt.tables, tt.sizes).Levels[0]; (l.Score >= 1 && l.Adjusted >= 1) != tt.due {
			t.Errorf("%s: %+v", tt.name, l)
		}
	}
}

func TestLevelOfAnotherShapeIsEmptiedAndNotPassed(t *testing.T) {
	for below, due := range map[int64]bool{100: true, 200: true, 300: false} {
		s := widened(16, [7]int64{0: 160, 3: 1, 5: below, 6: 1000})
		if l := s.Levels[3]; !l.IsBaseLevel || l.Adjusted < 1 || s.Levels[5].IsBaseLevel {
			t.Errorf("level 5 has %d MiB: %+v", below, s.Levels)
		}
		s = widened(16, [7]int64{0: 160, 4: 1, 5: below, 6: 1000})
		if l := s.Levels[4]; !l.IsBaseLevel || (l.Adjusted >= 1) != due {
			t.Errorf("level 5 has %d MiB: %+v", below, s.Levels)
		}
	}
}

// Otherwise, under steady writes, level 0 would be merged into it again and again before it could move.
func TestLevelOfAnotherShapeCannotGrowWithoutLimit(t *testing.T) {
	s := widened(31, [7]int64{0: 310, 4: 600, 5: 300, 6: 1000})
	if s.Levels[0].Adjusted >= 1 || s.Levels[4].Adjusted < 1 {
		t.Errorf("level 4 does not go before level 0: %+v", s.Levels)
	}
}
