package lsm

import (
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage"
)

// Each check of a property opens several stores, so there are few unless RAPID_CHECKS asks for more.
func TestMain(m *testing.M) {
	if os.Getenv("RAPID_CHECKS") == "" {
		if err := flag.Set("rapid.checks", "25"); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}

type testingT interface {
	rapid.TB
	Cleanup(func())
}

func noSync(string) error { return nil }

func badgerOptions(dir string) badger.Options {
	return badger.DefaultOptions(dir).WithLogger(nil).WithCompression(options.None).WithNumCompactors(0).
		WithMemTableSize(256 << 10).WithValueThreshold(4 << 10).WithValueLogFileSize(1 << 20).WithBlockCacheSize(1 << 20).
		WithBaseLevelSize(64 << 10).WithBaseTableSize(16 << 10).WithChecksumVerificationMode(options.OnBlockRead)
}

func openTree(t testingT, dir string) *Tree {
	t.Helper()
	return openTreeWith(t, badgerOptions(dir))
}

func openTreeWith(t testingT, o badger.Options) *Tree {
	t.Helper()
	db, err := badger.OpenManaged(o)
	must.Succeed(t, err)
	section := testSection
	if o.Compression == options.None {
		section = func([]byte) Section { return Section{} }
	}
	tree := NewTree(db, Options{
		Sync: noSync, Logger: slog.New(slog.DiscardHandler),
		OldestRead: func() uint64 { return 0 },
		Pace:       func(int64) error { return nil },
		Reserve:    func(int64) (func(), error) { return func() {}, nil },
		Damage:     func(string) error { return nil },
		Compress:   func() bool { return o.Compression != options.None },
		Section:    section,
	})
	t.Cleanup(func() {
		if !db.IsClosed() {
			must.Succeed(t, tree.Close())
		}
	})
	return tree
}

func addToLevel0(t testingT, tree *Tree, version uint64, fill func(*TableBuilder)) {
	t.Helper()
	b, err := tree.NewTable(version, 128<<10)
	must.Succeed(t, err)
	defer b.Close()
	fill(b)
	must.Succeed(t, tree.AddToLevel0(b, noPause))
}

// scan lists the keys at a timestamp, or all their versions and deletions.
func scan(t testingT, db *badger.DB, ts uint64, allVersions bool) (found []string) {
	txn := db.NewTransactionAt(ts, false)
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{AllVersions: allVersions})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		item := it.Item()
		value, err := item.ValueCopy(nil)
		must.Succeed(t, err)
		found = append(found, fmt.Sprint(string(item.Key()), "@", item.Version(), item.IsDeletedOrExpired(), item.UserMeta(), crc(value)))
	}
	return found
}

func addRandomTable(t *rapid.T, tree *Tree, version uint64) {
	keys := rapid.SliceOfNDistinct(rapid.IntRange(0, 40), 1, 30, rapid.ID).Draw(t, "keys")
	slices.Sort(keys)
	addToLevel0(t, tree, version, func(b *TableBuilder) {
		for _, k := range keys {
			if rapid.Bool().Draw(t, "delete") {
				b.Delete(testKey(k))
			} else {
				b.Set(testKey(k), []byte(strings.Repeat(fmt.Sprint(version), 1500)), byte(k%2))
			}
		}
		b.Set("z", nil, 0) // like the engine's witness
	})
}

func TestMergeAgreesWithBadger(t *testing.T) {
	tempDir := t.TempDir
	rapid.Check(t, func(t *rapid.T) {
		dir, copied := tempDir(), tempDir()
		tree, tables := openTree(t, dir), rapid.Uint64Range(1, 8).Draw(t, "tables")
		for version := range tables {
			addRandomTable(t, tree, version+1)
		}
		must.Succeed(t, tree.Close())
		must.Succeed(t, os.CopyFS(copied, os.DirFS(dir)))
		oldestRead := rapid.Uint64Range(0, tables).Draw(t, "oldest read")

		db, err := badger.OpenManaged(badgerOptions(copied).WithCompactL0OnClose(true))
		must.Succeed(t, err)
		db.SetDiscardTs(oldestRead)
		must.Succeed(t, db.Close())
		tree = openTree(t, dir)
		tree.opts.OldestRead = func() uint64 { return oldestRead }
		must.Succeed(t, tree.MergeLevel0())
		if diff := cmp.Diff(scan(t, openTree(t, copied).db, math.MaxUint64, true), scan(t, tree.db, math.MaxUint64, true)); diff != "" {
			t.Errorf("(-Badger +ours):\n%s", diff)
		}
	})
}

// No sequence of compactions over all levels changes what a permitted read sees.
func TestCompactionsPreserveReads(t *testing.T) {
	tempDir := t.TempDir
	rapid.Check(t, func(t *rapid.T) {
		dir := tempDir()
		o := badgerOptions(dir)
		if rapid.Bool().Draw(t, "compressed") {
			o = compressed(o)
		}
		tree, oldestRead, want := openTreeWith(t, o), 0, [][]string{nil}
		tree.opts.OldestRead = func() uint64 { return uint64(oldestRead) }
		check := func(t *rapid.T) {
			for ts := oldestRead; ts < len(want); ts++ {
				if got := scan(t, tree.db, uint64(ts), false); !slices.Equal(got, want[ts]) {
					t.Fatalf("at %d (-want +got):\n%s", ts, cmp.Diff(want[ts], got))
				}
			}
		}
		const base, last = 4, 6
		t.Repeat(map[string]func(*rapid.T){
			"": check,
			"flush": func(t *rapid.T) {
				addRandomTable(t, tree, uint64(len(want)))
				want = append(want, scan(t, tree.db, math.MaxUint64, false))
				oldestRead = len(want) - rapid.IntRange(1, len(want)-oldestRead).Draw(t, "readable")
			},
			"compact": func(t *rapid.T) {
				if len(want) == 1 {
					t.Skip("no SSTables")
				}
				switch s := rapid.SampledFrom(tree.Tables()).Draw(t, "table"); {
				case s.Level == 0:
					must.Succeed(t, tree.compact(func() (*compaction, error) { return tree.planLocked(0, base, *tree.levels[0].tables), nil }))
				case s.Level == last || rapid.IntRange(0, 3).Draw(t, "rewrite") == 3:
					must.Succeed(t, tree.Rewrite(s.Level, s.ID, 4<<10))
				default:
					must.Succeed(t, tree.compact(func() (*compaction, error) {
						return tree.planLocked(s.Level, s.Level+1, tree.levels[s.Level].withID(s.ID)), nil
					}))
				}
			},
		})
		must.Succeed(t, tree.Close())
		tree = openTree(t, dir)
		check(t)
	})
}

// mergeable returns a tree whose merge of level 0 writes several SSTables.
func mergeable(t *testing.T, dir string) *Tree {
	tree := openTree(t, dir)
	for version := range uint64(3) {
		addToLevel0(t, tree, version+1, func(b *TableBuilder) {
			for i := range 50 {
				b.Set(testKey(i), make([]byte, 2000), 0)
			}
		})
	}
	tree.opts.OldestRead = func() uint64 { return 3 }
	return tree
}

// Reads of a queue start a merge of level 0 while they still see the deleted items.
func TestMergeDropsWhatBecomesHiddenWhileItRuns(t *testing.T) {
	tree, oldestRead := mergeable(t, t.TempDir()), uint64(1)
	tree.opts.OldestRead = func() uint64 { return oldestRead }
	want := scan(t, tree.db, 3, false)
	must.Succeed(t, tree.compactLevel(0, func(bool) { oldestRead = 3 }))
	if got := scan(t, tree.db, 3, false); !slices.Equal(got, want) {
		t.Errorf("the merge left %q", got)
	}
	// Of the 50 keys, those before the first pause keep their three versions.
	if versions := len(scan(t, tree.db, 3, true)); versions <= 50 || versions > 80 {
		t.Errorf("the merge left %d of 150 versions", versions)
	}
}

func tableFiles(dir string) []string {
	paths, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	return paths
}

// Each sync fails in turn, and each hook cancels.
func TestFailedCompactionLosesNothing(t *testing.T) {
	for n, unknown := 1, 0; ; n++ {
		dir, calls := t.TempDir(), 0
		tree := mergeable(t, dir)
		want, files, old := scan(t, tree.db, 3, false), tableFiles(dir), tree.manifest()
		step := func() error {
			if calls++; calls == n {
				return syscall.EIO
			}
			return nil
		}
		tree.opts.Sync = func(string) error { return step() }
		tree.opts.Pace = func(int64) error { return step() }
		tree.opts.Reserve = func(int64) (func(), error) { return func() {}, step() }
		err := tree.MergeLevel0()
		if calls < n {
			if err != nil || n < 10 || unknown != 1 {
				t.Fatalf("%v after %d failures, of which %d had an unknown outcome", err, n-1, unknown)
			}
			return
		}
		if !errors.Is(err, syscall.EIO) || !slices.Equal(scan(t, tree.db, 3, false), want) {
			t.Fatalf("step %d: %v, or the contents have changed", n, err)
		}
		dirs := []string{dir}
		if errors.Is(err, ErrCommitUnknown) {
			unknown++
			if err := tree.MergeLevel0(); !errors.Is(err, ErrCommitUnknown) {
				t.Errorf("the next compaction: %v", err)
			}
			lostRename := t.TempDir()
			must.Succeed(t, os.CopyFS(lostRename, os.DirFS(dir)))
			must.Succeed(t, old.write(lostRename, noSync))
			dirs = append(dirs, lostRename)
		} else if got := tableFiles(dir); !slices.Equal(got, files) {
			t.Errorf("step %d left the files %v", n, got)
		}
		must.Succeed(t, tree.Close())
		for _, dir := range dirs {
			if !slices.Equal(scan(t, openTree(t, dir).db, 3, false), want) {
				t.Errorf("step %d: the contents have changed after a restart", n)
			}
		}
	}
}

func TestMergeCountsItsInput(t *testing.T) {
	dir := t.TempDir()
	tree := mergeable(t, dir)
	files := tableFiles(dir)
	f, err := os.OpenFile(table.NewFilename(3, dir), os.O_WRONLY, 0)
	must.Succeed(t, err)
	_, err = f.WriteAt([]byte("damage"), 50_000)
	must.Succeed(t, errors.Join(err, f.Close()))
	if err := tree.MergeLevel0(); storage.AsDamage(err) == nil || !slices.Equal(tableFiles(dir), files) {
		t.Errorf("%v, with the files %v", err, tableFiles(dir))
	}
}
