package lsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
)

// The last level of the test store has lastTables SSTables of tableKeys keys each.
const lastTables, tableKeys = 12, 400

func testKey(i int) string { return fmt.Sprintf("%06d", i) }

func noSync(string) error { return nil }

// twoLevels returns a store whose base level is the last but one.
func twoLevels(t *testing.T) *Compactor {
	t.Helper()
	db, err := badger.OpenManaged(badger.DefaultOptions(t.TempDir()).WithLogger(nil).WithCompression(options.None).
		WithBaseLevelSize(64 << 10).WithBaseTableSize(16 << 10))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	c, err := NewCompactor(db)
	if err != nil {
		t.Fatal(err)
	}
	c.TakeOver(func(<-chan struct{}) {}, func() {})
	for n := range lastTables {
		err := c.Ingest(func(yield func(key, value []byte) bool) {
			for i := 0; i < tableKeys && yield([]byte(testKey(n*tableKeys+i)), make([]byte, 100)); i++ {
			}
		}, 64<<10, noSync)
		if err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// addToBaseLevel merges an SSTable into the base level.
func addToBaseLevel(t *testing.T, c *Compactor, version uint64, fill func(*TableBuilder)) {
	t.Helper()
	b := c.NewTable(version, 128<<10)
	defer b.Close()
	fill(b)
	if err := c.AddToLevel0(b, noSync); err != nil {
		t.Fatal(err)
	}
	if err := c.MergeLevel0(); err != nil {
		t.Fatal(err)
	}
}

func tablesOf(c *Compactor, level int) (ids []uint64) {
	for _, t := range c.db.Tables() {
		if t.Level == level {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// addSparse adds a small SSTable that overlaps all but the last two of the last level.
func addSparse(t *testing.T, c *Compactor) {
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
		if more, err = c.CompactNext(); err != nil {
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
