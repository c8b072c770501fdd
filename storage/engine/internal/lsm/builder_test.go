package lsm

import (
	"bytes"
	"errors"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/e2e/must"
)

// Earlier releases read the SSTables with Badger.
func TestBuilderWritesTheSameBytesAsBadger(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		o := badgerOptions("").WithBlockSize(rapid.IntRange(100, 8<<10).Draw(t, "block size"))
		ours := newBuilderWithKey(&o, nil, format{blockSize: o.BlockSize}, 0)
		theirs := table.NewTableBuilder(table.Options{BlockSize: o.BlockSize, BloomFalsePositive: o.BloomFalsePositive})
		defer theirs.Close()
		for i := range rapid.IntRange(1, 300).Draw(t, "keys") {
			key := y.KeyWithTs([]byte(testKey(i)+strings.Repeat("k", rapid.IntRange(0, 900).Draw(t, "key"))), uint64(i%7))
			v, add := y.ValueStruct{Meta: deletion}, theirs.AddStaleKey
			if rapid.Bool().Draw(t, "live") {
				v, add = y.ValueStruct{UserMeta: byte(i), Value: bytes.Repeat([]byte{byte(i)}, rapid.IntRange(0, 16<<10).Draw(t, "value"))}, theirs.Add
			}
			ours.add(key, v)
			add(key, v, 0)
		}
		if got, want := ours.finish(), theirs.Finish(); !bytes.Equal(got, want) {
			t.Fatalf("the files of %d and %d bytes differ at byte %d", len(got), len(want), sharedPrefix(got, want))
		}
	})
}

func TestLargeOutputIsWrittenInParts(t *testing.T) {
	withAndWithoutKey(t, func(t *testing.T, o optionsFunc) {
		dir := t.TempDir()
		tree := openTreeWith(t, o(dir).WithBlockSize(8<<10).WithBaseTableSize(4*spillBytes))
		addToLevel0(t, tree, 1, func(b *TableBuilder) {
			for i := range 3 * spillBytes / 1000 {
				b.Set(testKey(i), bytes.Repeat([]byte{byte(i)}, 1000), 0)
			}
		})
		want, errFull := scan(t, tree.db, math.MaxUint64, true), errors.New("no space")
		for allowed := range 5 {
			parts := 0
			tree.opts.Reserve = func(bytes int64) (func(), error) {
				if parts++; parts > allowed || bytes > spillBytes {
					return nil, errFull
				}
				return func() {}, nil
			}
			if err := tree.MergeLevel0(); errors.Is(err, errFull) != (allowed < 4) {
				t.Fatalf("with space for %d parts: %v", allowed, err)
			}
			files, err := filepath.Glob(filepath.Join(dir, "*.sst"))
			must.Succeed(t, err)
			if len(files) != 1 || !slices.Equal(scan(t, tree.db, math.MaxUint64, true), want) {
				t.Fatalf("with space for %d parts, the contents have changed or files are left: %v", allowed, files)
			}
		}
	})
}
