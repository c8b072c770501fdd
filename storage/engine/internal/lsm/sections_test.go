package lsm

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4/table"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/internal/compress"
)

func TestOnlyLargeSectionsGetTheStrongCodec(t *testing.T) {
	for entries, want := range map[int][]compress.Codec{
		10:  {compress.Snappy},
		100: {compress.Snappy, compress.Zstd, compress.Snappy},
	} {
		tree := openTreeWith(t, compressed(badgerOptions(t.TempDir()).WithBlockSize(512)))
		addToBaseLevel(t, tree, 1, func(b *TableBuilder) {
			b.Set("item", nil, 0)
			for i := range entries {
				b.Set("x"+testKey(i), text(i, 80), 0)
			}
			b.Set("z", nil, 0)
		})
		var got []compress.Codec
		for _, s := range *tree.levels[len(tree.levels)-1].tables {
			got = append(got, codecOf(s))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%d index entries give SSTables with the codecs %v, want %v", entries, got, want)
		}
	}
}

// streamLoad overwrites items, appends a record to each of some logs, and deletes their oldest records.
type streamLoad struct {
	tree                        *Tree
	items, logs, perFlush, kept int
	version                     uint64
	next                        int
	random                      *rand.Rand
}

func (l *streamLoad) flush(t *testing.T) {
	l.version++
	addToLevel0(t, l.tree, l.version, func(b *TableBuilder) {
		for i := l.random.IntN(40); i < l.items; i += 1 + l.random.IntN(80) {
			b.Set("i"+testKey(i), text(i, 200), 0)
		}
		for log := range l.logs {
			key := func(n int) string { return fmt.Sprintf("r%c%06d", 'a'+log, n) }
			for n := max(0, l.next-l.kept); n < l.next+l.perFlush-l.kept; n++ {
				b.Delete(key(n))
			}
			for n := l.next; n < l.next+l.perFlush; n++ {
				b.Set(key(n), text(n, 200), 0)
			}
		}
		b.Set("z", nil, 0)
	})
	l.next += l.perFlush
}

func TestLogRecordsAreNotRewritten(t *testing.T) {
	for name, tt := range map[string]struct {
		items, logs, perFlush, kept int
		// writes includes the flush. Ordinary keys would be written up to 16 times.
		writes float64
	}{
		"one fast log":   {2000, 1, 50, 4000, 2.1},
		"few items":      {100, 1, 50, 1000, 2.1},
		"many slow logs": {2000, 12, 4, 320, 6},
	} {
		t.Run(name, func(t *testing.T) {
			tree := openTreeWith(t, compressed(badgerOptions(t.TempDir()).WithBlockSize(512).WithNumLevelZeroTables(4)))
			load := streamLoad{tree: tree, items: tt.items, logs: tt.logs, perFlush: tt.perFlush, kept: tt.kept, random: rand.New(rand.NewPCG(1, 1))}
			tree.opts.OldestRead = func() uint64 { return load.version }
			seen, written := map[uint64]bool{}, 0
			count := func() {
				tree.each(func(s *table.Table) {
					if seen[s.ID()] {
						return
					}
					seen[s.ID()] = true
					var err error
					c := tree.newCursor([]*table.Table{s}, &err)
					defer c.Close()
					for c.Rewind(); c.Valid(); c.Next() {
						if c.Key()[0] == 'r' && len(c.Value().Value) > 0 {
							written++
						}
					}
				})
			}
			const warmUp, measured = 100, 100
			for i := range warmUp + measured {
				if i == warmUp {
					written = 0
				}
				load.flush(t)
				for count(); must.Get(tree.CompactNext(func(bool) {})); {
					count()
				}
			}
			live := tt.logs * tt.kept
			if got := float64(written) / float64(measured*tt.logs*tt.perFlush); got > tt.writes {
				t.Errorf("each record was written %.2f times, want at most %.1f", got, tt.writes)
			}
			found := slices.DeleteFunc(scan(t, tree.db, math.MaxUint64, false), func(s string) bool { return s[0] != 'r' })
			stored := slices.DeleteFunc(scan(t, tree.db, math.MaxUint64, true), func(s string) bool { return s[0] != 'r' })
			if len(found) != live || len(stored) > 2*live {
				t.Errorf("the logs have %d records and %d stored entries, want %d records", len(found), len(stored), live)
			}
			last := tree.Shape().Levels[len(tree.levels)-1]
			if mean := last.Size / int64(last.NumTables); mean < last.TargetFileSize/4 {
				t.Errorf("the last level has %d SSTables of %d bytes on average", last.NumTables, mean)
			}
		})
	}
}

// A compaction of the last level may write one SSTable across the gap in which the new records belong.
func TestRecordsAreNotPlacedUnderAnotherCompaction(t *testing.T) {
	for _, busy := range []bool{false, true} {
		tree := openTreeWith(t, compressed(badgerOptions(t.TempDir()).WithBlockSize(512)))
		for n := range lastTables {
			ingest(t, tree, 100_000+n*tableKeys)
		}
		last := len(tree.levels) - 1
		if busy {
			must.Get(tree.reserve(func() (*compaction, error) {
				return &compaction{from: last, to: last, keys: KeyRange{[]byte("a"), []byte("z")}}, nil
			}))
		}
		addToBaseLevel(t, tree, 2, func(b *TableBuilder) {
			for i := range 50 {
				b.Set("ra"+testKey(i), text(i, 200), 0)
			}
		})
		placed := slices.ContainsFunc(*tree.levels[last].tables, func(s *table.Table) bool { return bytes.HasPrefix(s.Smallest(), []byte("ra")) })
		if placed == busy || len(tree.mu.running) > 1 || !busy && len(tree.mu.running) > 0 {
			t.Errorf("with another compaction %t, the records are in the last level: %t; %d reservations are left", busy, placed, len(tree.mu.running))
		}
	}
}
