package lsm

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// The last level of the test store has lastTables SSTables of tableKeys keys each.
const lastTables, tableKeys = 12, 400

func testKey(i int) string { return fmt.Sprintf("%06d", i) }

// twoLevels returns a store whose base level is the last but one.
func twoLevels(t *testing.T) *Tree {
	t.Helper()
	c := openTree(t, t.TempDir())
	for n := range lastTables {
		ingest(t, c, n*tableKeys)
	}
	return c
}

func ingest(t *testing.T, c *Tree, first int) {
	t.Helper()
	b, err := c.NewTable(IngestedVersion, 64<<10)
	must.Succeed(t, err)
	defer b.Close()
	for i := range tableKeys {
		b.Set(testKey(first+i), make([]byte, 100), 0)
	}
	must.Succeed(t, c.Ingest(b, KeyRange{[]byte(testKey(first)), []byte(testKey(first + tableKeys - 1))}))
}

// addToBaseLevel merges an SSTable into the base level.
func addToBaseLevel(t *testing.T, c *Tree, version uint64, fill func(*TableBuilder)) {
	t.Helper()
	addToLevel0(t, c, version, fill)
	if err := c.MergeLevel0(); err != nil {
		t.Fatal(err)
	}
}

func tablesOf(c *Tree, level int) (ids []uint64) {
	for _, t := range c.db.Tables() {
		if t.Level == level {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// addSparse adds a small SSTable that overlaps all but the last two of the last level.
func addSparse(t *testing.T, c *Tree) {
	addToBaseLevel(t, c, 2, func(b *TableBuilder) {
		for i := 0; i < (lastTables-2)*tableKeys; i += 40 {
			b.Set(testKey(i), make([]byte, 100), 0)
		}
	})
}

// Badger would begin with the sparse SSTable, which is both the oldest and the first.
func TestCompactNextRewritesLittle(t *testing.T) {
	c := twoLevels(t)
	last := len(c.levels) - 1
	before := tablesOf(c, last)
	addSparse(t, c)
	addToBaseLevel(t, c, 3, func(b *TableBuilder) {
		for i := (lastTables - 2) * tableKeys; i < lastTables*tableKeys; i++ {
			b.Set(testKey(i), make([]byte, 100), 0)
		}
	})
	if l := c.db.Levels()[last-1]; l.Size <= l.TargetSize {
		t.Fatalf("no compaction is due: %+v", l)
	}
	for more := true; more; {
		var err error
		if more, err = c.CompactNext(func(bool) {}); err != nil {
			t.Fatal(err)
		}
	}
	if l := c.db.Levels()[last-1]; l.Size >= l.TargetSize {
		t.Errorf("a compaction is still due: %+v", l)
	}
	after := tablesOf(c, last)
	for _, id := range before[:lastTables-2] {
		if !slices.Contains(after, id) {
			t.Errorf("SSTable %d was rewritten for the sparse keys", id)
		}
	}
}

func TestOrderOfCompactions(t *testing.T) {
	c := twoLevels(t)
	base := len(c.levels) - 2
	for n, run := range []struct {
		first, step int
		deleted     bool
	}{
		{0, 1, false},
		{tableKeys, 20, true},
		{2 * tableKeys, 1, true},
		{lastTables * tableKeys, 1, false},
	} {
		addToBaseLevel(t, c, uint64(2+n), func(b *TableBuilder) {
			for i := run.first; i < run.first+tableKeys; i += run.step {
				if run.deleted {
					b.Delete(testKey(i))
				} else {
					b.Set(testKey(i), nil, 0)
				}
			}
		})
	}
	ids := tablesOf(c, base)
	if len(ids) != 4 {
		t.Fatalf("the base level has %d SSTables, want 4", len(ids))
	}
	overwrites, fewDeletions, deletions, appended := ids[0], ids[1], ids[2], ids[3]
	if got, want := c.byOverlap(base), []uint64{deletions, appended, overwrites, fewDeletions}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// Ingestion has put much data between the two keys of an SSTable.
func TestWideTableIsSplitBeforeItMovesDown(t *testing.T) {
	c := twoLevels(t)
	last := len(c.levels) - 1
	addToBaseLevel(t, c, 2, func(b *TableBuilder) {
		b.Set(testKey(100_000), nil, 0)
		b.Set(testKey(900_000), nil, 0)
	})
	for n := range 2 * MaxOverlap {
		ingest(t, c, 200_000+n*tableKeys)
	}
	before := tablesOf(c, last)
	if err := c.MergeDown(last-1, tablesOf(c, last-1)[0], math.MaxInt64); !errors.Is(err, ErrLargeOverlap) {
		t.Errorf("MergeDown = %v", err)
	}
	for range 3 {
		must.Succeed(t, c.compactLevel(last-1, func(bool) {}))
	}
	if after := tablesOf(c, last); len(after) != len(before)+2 || !slices.Equal(after[:len(before)], before) {
		t.Errorf("the last level had the SSTables %v, and has %v", before, after)
	}
}

func TestRangeReadsCauseMergeOfLevel0(t *testing.T) {
	const tables = 3
	c := openTree(t, t.TempDir())
	version := uint64(1)
	fill := func() {
		for range tables {
			version++
			addToLevel0(t, c, version, func(b *TableBuilder) { b.Set("b", nil, 0) })
		}
	}
	enough := mergeOverhead/(tables-1)/c.badger.BlockSize + 10
	mergesAfter := func(reads int, lo, hi string) bool {
		for range reads {
			c.NewIterator(Scan{Lo: []byte(lo), Hi: []byte(hi), Timestamp: version}).Close()
		}
		_, err := c.CompactNext(func(bool) {})
		must.Succeed(t, err)
		return len(tablesOf(c, 0)) == 0
	}

	fill()
	c.SetMaxBase(1 << 20)
	if mergesAfter(enough, "x", "y") {
		t.Fatal("reads of other keys caused a merge")
	}
	if mergesAfter(enough/2, "a", "c") {
		t.Fatal("reads that cost less than a merge caused one")
	}
	if !mergesAfter(enough/2, "a", "c") {
		t.Fatal("reads that cost more than a merge caused none")
	}
	fill()
	if mergesAfter(1, "a", "c") {
		t.Fatal("the same reads caused a second merge")
	}
	c.SetMaxBase(0)
	if mergesAfter(enough, "a", "c") {
		t.Fatal("reads caused a merge on a disk with little room")
	}
}
