package lsm

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/internal/compress"
)

// compressed makes openTreeWith compress, and use testSection.
func compressed(o badger.Options) badger.Options { return o.WithCompression(options.Snappy) }

func testSection(key []byte) Section {
	for prefix, kind := range map[string]SectionKind{"00001": Log, "00002": Index, "ka": Index, "kb": Log, "x": Index} {
		if bytes.HasPrefix(key, []byte(prefix)) {
			return Section{key[:len(prefix)], kind}
		}
	}
	if len(key) > 2 && key[0] == 'r' {
		return Section{key[:2], Log}
	}
	return Section{}
}

// text returns n bytes that compress to about half.
func text(seed, n int) (b []byte) {
	for r := rand.New(rand.NewPCG(uint64(seed), 0)); len(b) < n; {
		b = fmt.Appendf(b, "attribute=%08x,", r.Uint32())
	}
	return b[:n]
}

// withEachCodec gives a test a store with one SSTable of several blocks, and its contents.
func withEachCodec(t *testing.T, test func(t *testing.T, o badger.Options, tree *Tree, s *table.Table, want []string)) {
	for codec, prefix := range map[compress.Codec]string{compress.None: "i", compress.Snappy: "i", compress.Zstd: "x"} {
		t.Run(fmt.Sprint("codec", codec), func(t *testing.T) {
			withAndWithoutKey(t, func(t *testing.T, open optionsFunc) {
				o := open(t.TempDir()).WithBlockSize(512)
				if codec != compress.None {
					o = compressed(o)
				}
				tree, keys := openTreeWith(t, o), KeyRange{[]byte(prefix + testKey(0)), []byte(prefix + testKey(11))}
				b := must.Get(tree.NewIngestion(keys, 0))
				defer b.Close()
				for i := range 12 {
					b.Set(prefix+testKey(i), text(i, 30*i), 0)
				}
				must.Succeed(t, tree.Ingest(b, keys))
				s := (*tree.levels[len(tree.levels)-1].tables)[0]
				if codecOf(s) != codec {
					t.Fatalf("the SSTable has codec %d", codecOf(s))
				}
				test(t, o, tree, s, must.Get(readAll(NewBadgerIterator(tree.db, everything))))
			})
		})
	}
}

var everything = Scan{Hi: []byte{0xff}, Timestamp: math.MaxUint64}

func TestDamagedBlockGivesNoWrongResult(t *testing.T) {
	withEachCodec(t, func(t *testing.T, _ badger.Options, tree *Tree, s *table.Table, want []string) {
		r, data := must.Get(tree.reader(s)), slices.Clone(s.Data)
		r.bytes = func(offset, n int64) ([]byte, error) { return data[offset:][:n], nil }
		r.file = bytes.NewReader(data) // after a slow read, blocks come from the file
		blocks, _, _, err := r.readFooter()
		must.Succeed(t, err)
		noticed := int64(0)
		for at := range blocks {
			data[at] ^= 1 << (at % 8)
			got, err := readAll(tree.NewIterator(everything))
			if storage.AsDamage(err) != nil {
				noticed++
			} else if len(got) != len(want) {
				t.Fatalf("after damage to byte %d, %d keys are left: %v", at, len(got), err)
			}
			if !slices.Equal(got, want[:len(got)]) {
				t.Fatalf("after damage to byte %d, a scan returns %q", at, got)
			}
			data[at] ^= 1 << (at % 8)
		}
		// A few changes, as of the offset of a copy, decode to the same bytes.
		if noticed < blocks*9/10 {
			t.Errorf("damage to %d of %d bytes was noticed", noticed, blocks)
		}
	})
}

func TestSalvageUsesTheIntactCopyOfABlock(t *testing.T) {
	withEachCodec(t, func(t *testing.T, _ badger.Options, tree *Tree, s *table.Table, want []string) {
		blocks, _, _, err := must.Get(tree.reader(s)).readFooter()
		must.Succeed(t, err)
		mapped := s.Data
		defer func() { s.Data = mapped }()
		for at := int64(0); at < blocks; at += 7 {
			s.Data = slices.Clone(mapped)
			s.Data[at] ^= 1 << (at % 8)
			var got []string
			loss, err := tree.readIntact(s, nil, func(e Entry) { got = append(got, describe(&e)) })
			if err != nil || len(loss.Ranges) > 0 || !slices.Equal(got, want) {
				t.Fatalf("after damage to byte %d of the mapping: %+v, %v, %q", at, loss, err, got)
			}
		}
	})
}

func TestIndexAndLastBlockAreRepairedWithEachCodec(t *testing.T) {
	withEachCodec(t, func(t *testing.T, o badger.Options, tree *Tree, s *table.Table, want []string) {
		store, id, path := Store{Dir: o.Dir, Durable: IngestedVersion}, s.ID(), s.Filename()
		if len(o.EncryptionKey) > 0 {
			store.Key = o.EncryptionKey
		}
		must.Succeed(t, tree.Close())
		damage := func(at int) Report {
			file := must.Get(os.ReadFile(path))
			clear(file[at:][:4])
			must.Succeed(t, os.WriteFile(path, file, 0o600))
			report := must.Get(store.Inspect(nil, nil))
			if len(report.Damage) != 1 {
				t.Fatalf("damage at byte %d was not found: %v", at, report.Damage)
			}
			return report
		}
		intact := must.Get(store.Inspect(nil, nil))
		_, blocks, err := store.readTable(intact, id, true)
		must.Succeed(t, err)
		if done, err := store.Reindex(damage(len(blocks)), path, o, noSync); !done {
			t.Fatalf("the index was not rebuilt: %v", err)
		}
		index, _, err := store.readTable(intact, id, false)
		must.Succeed(t, err)
		report := damage(int(lastBlock(index).Offset() + lastBlock(index).Len()/2))
		if done, err := store.AppendSentinel(report, path, []byte{0xfe}, o, noSync); !done {
			t.Fatalf("no sentinel was added: %v", err)
		}
		tree = openTreeWith(t, o)
		must.Succeed(t, tree.Salvage(id, nil, func(Loss) error { return nil }))
		if got := must.Get(readAll(NewBadgerIterator(tree.db, everything))); !slices.Equal(got, want[:len(want)-1]) {
			t.Errorf("%d of %d keys are left, want all but the last", len(got), len(want))
		}
	})
}

func TestZerosAreNotTriedAsBlocks(t *testing.T) {
	if sizes := slices.Collect(new(sstable).blockSizes(make([]byte, 4096))); len(sizes) > 0 {
		t.Errorf("%d sizes are tried", len(sizes))
	}
}

func FuzzBlocks(f *testing.F) {
	o := badgerOptions("")
	for _, codec := range []compress.Codec{compress.None, compress.Snappy, compress.Zstd} {
		b := newBuilderWithKey(&o, nil, format{codec, 256}, 0)
		for i := range 6 {
			b.Set(testKey(i), text(i, 100), 0)
		}
		f.Add(uint8(codec), false, b.finish())
	}
	f.Fuzz(func(t *testing.T, codec uint8, encrypted bool, stored []byte) {
		s := sstable{codec: compress.Codec(codec)}
		if encrypted {
			s.key = make([]byte, 32)
		}
		var buf []byte
		if _, err := s.verifyBlock(&buf, s.decrypt(stored), 0); err != nil && storage.AsDamage(err) == nil || cap(buf) > 2*maxBlockBytes {
			t.Fatalf("%v, with a buffer of %d bytes", err, cap(buf))
		}
		if block, n := s.firstBlock(stored); n > len(stored) || (n > 0) != (block != nil) {
			t.Fatalf("a block of %d bytes takes %d of %d", len(block), n, len(stored))
		}
	})
}

func TestCompressNextRewritesEachTableOnce(t *testing.T) {
	tree := twoLevels(t)
	addSparse(t, tree)
	addToLevel0(t, tree, 3, func(b *TableBuilder) { b.Delete(testKey(0)) })
	before, tables, want := tree.Sizes(), len(tree.Tables()), scan(t, tree.db, math.MaxUint64, true)
	tree.opts.Compress = func() bool { return true }
	rewrite := func(limit int64, keepBoth bool) (n int) {
		for must.Get(tree.CompressNext(limit, keepBoth, func(bool) {})) {
			n++
		}
		return n
	}
	if n := rewrite(10, true); n != 0 || before.Uncompressed != before.Stored {
		t.Fatalf("%d SSTables were rewritten without space, of %+v", n, before)
	}
	reader := tree.NewIterator(Scan{Lo: []byte(testKey(4700)), Hi: []byte("z")})
	defer reader.Close()
	if n := rewrite(math.MaxInt64, false); n != tables-1 {
		t.Errorf("%d SSTables were rewritten, want all but the one that is being read", n)
	}
	if n := rewrite(math.MaxInt64, true); n != 1 {
		t.Errorf("%d more SSTables were rewritten, want 1", n)
	}
	after := tree.Sizes()
	if after.Uncompressed != 0 || after.Stored > before.Stored/4 || math.Abs(float64(after.Plain)/float64(before.Plain)-1) > 0.05 {
		t.Errorf("the sizes went from %+v to %+v", before, after)
	}
	if !slices.Equal(scan(t, tree.db, math.MaxUint64, true), want) {
		t.Error("the contents have changed")
	}
}
