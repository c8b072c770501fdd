package lsm

import (
	"crypto/cipher"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage"
)

type optionsFunc func(dir string) badger.Options

// smallBlocks gives small SSTables large indexes.
func smallBlocks(dir string) badger.Options { return badgerOptions(dir).WithBlockSize(128) }

func encryptedSmallBlocks(dir string) badger.Options {
	return smallBlocks(dir).WithEncryptionKey(make([]byte, 32)).WithIndexCacheSize(1 << 20)
}

func withAndWithoutKey(t *testing.T, test func(*testing.T, optionsFunc)) {
	t.Run("plain", func(t *testing.T) { test(t, smallBlocks) })
	t.Run("encrypted", func(t *testing.T) { test(t, encryptedSmallBlocks) })
}

func describe(e *Entry) string {
	return fmt.Sprintf("%q@%d %t %d %q", e.Key, e.Version, e.Deleted(), e.UserMeta, e.Value)
}

func readAll(it Iterator) (found []string, err error) {
	defer it.Close()
	for {
		e, err := it.Next()
		if e == nil {
			return found, err
		}
		found = append(found, describe(e))
	}
}

func TestReadsAgreeWithBadger(t *testing.T) {
	// Keys are prefixes of each other, end in zeros, and share more than the sparse index holds.
	keys := rapid.Map(rapid.SliceOfN(rapid.SampledFrom([]string{"\x00", "a", "b", "\xfe", strings.Repeat("a", 30)}), 0, 6),
		func(parts []string) string { return "k" + strings.Join(parts, "") })
	withAndWithoutKey(t, func(outer *testing.T, o optionsFunc) {
		rapid.Check(outer, func(t *rapid.T) {
			opts := o(outer.TempDir())
			if rapid.Bool().Draw(t, "compressed") {
				opts = compressed(opts)
			}
			tree := openTreeWith(t, opts)
			for version := range uint64(4) {
				some := rapid.SliceOfN(keys, 300, 300).Draw(t, "keys")
				slices.Sort(some)
				addToLevel0(t, tree, version+1, func(b *TableBuilder) {
					for i, key := range slices.Compact(some) {
						if i%4 == int(version) {
							b.Delete(key)
						} else {
							b.Set(key, fmt.Appendf(nil, "%20d", i), byte(version))
						}
					}
				})
				if rapid.Bool().Draw(t, "merge") {
					must.Succeed(t, tree.MergeLevel0())
				}
			}
			for range 30 {
				a, b := keys.Draw(t, "bound"), keys.Draw(t, "bound")
				s := Scan{[]byte(min(a, b)), []byte(max(a, b)), rapid.Uint64Range(1, 5).Draw(t, "timestamp"), rapid.Bool().Draw(t, "reverse")}
				got, err := readAll(tree.NewIterator(s))
				want, _ := readAll(NewBadgerIterator(tree.db, s))
				if err != nil || !slices.Equal(got, want) {
					t.Fatalf("%+v: %v\n%s", s, err, cmp.Diff(want, got))
				}
				txn := tree.db.NewTransactionAt(s.Timestamp, false)
				item, missing := txn.Get([]byte(a))
				if _, meta, found, err := tree.Get([]byte(a), s.Timestamp); err != nil || found != (missing == nil) || found && meta != item.UserMeta() {
					t.Fatalf("Get(%q) = %d, %t, %v; Badger has %v", a, meta, found, err, item)
				}
				txn.Discard()
			}
		})
	})
}

// singleTable returns a store with one SSTable, which has a block for each key.
func singleTable(t *testing.T, o optionsFunc, keys int) (*Tree, *tableReader) {
	tree := openTreeWith(t, o(t.TempDir()))
	addToLevel0(t, tree, 1, func(b *TableBuilder) {
		for i := range keys {
			b.Set(testKey(i), fmt.Appendf(nil, "%60d", i), 0)
		}
	})
	r, err := tree.reader((*tree.levels[0].tables)[0])
	must.Succeed(t, err)
	return tree, r
}

type countingCipher struct {
	cipher.Block
	calls int
}

func (c *countingCipher) Encrypt(dst, src []byte) {
	c.calls++
	c.Block.Encrypt(dst, src)
}

func TestLookupCostIsIndependentOfTheIndexSize(t *testing.T) {
	decrypted := func(keys int) int {
		tree, r := singleTable(t, encryptedSmallBlocks, keys)
		counter := &countingCipher{Block: r.index.cipher}
		r.index.cipher = counter
		for i := range 100 {
			if _, _, found, err := tree.Get([]byte(testKey(i*7919%keys)), 1); !found {
				t.Fatalf("a key is missing: %v", err)
			}
		}
		if memory := 4*cap(r.index.pages) + sparseKeyBytes*cap(r.index.sparse); memory > len(r.index.stored)/25 {
			t.Errorf("an index of %d bytes takes %d in memory", len(r.index.stored), memory)
		}
		return counter.calls
	}
	if small, large := decrypted(200), decrypted(100_000); small == 0 || large > small*11/10 {
		t.Errorf("lookups decrypt %d AES blocks with a small index, and %d with a large one", small, large)
	}
}

func TestDamagedIndexGivesNoWrongResult(t *testing.T) {
	withAndWithoutKey(t, func(t *testing.T, o optionsFunc) {
		const keys = 2*sparseStep + 3
		tree, r := singleTable(t, o, keys)
		r.index.stored = slices.Clone(r.index.stored) // the mapping is read-only
		for at := range r.index.stored {
			r.index.stored[at] ^= 1 << (at % 7)
			for i := range keys {
				value, _, _, err := tree.Get([]byte(testKey(i)), 1)
				if storage.AsDamage(err) == nil && string(value) != fmt.Sprintf("%60d", i) {
					t.Fatalf("after damage to byte %d, key %d is %q: %v", at, i, value, err)
				}
			}
			found, err := readAll(tree.NewIterator(Scan{[]byte(testKey(10)), []byte(testKey(50)), 1, at%2 == 0}))
			if storage.AsDamage(err) == nil && len(found) != 40 {
				t.Fatalf("after damage to byte %d, a scan finds %d keys: %v", at, len(found), err)
			}
			r.index.stored[at] ^= 1 << (at % 7)
		}
	})
}

func TestReaderLastsAsLongAsItsTable(t *testing.T) {
	tree, _ := singleTable(t, encryptedSmallBlocks, 10)
	replaced := (*tree.levels[0].tables)[0]
	it := tree.NewIterator(Scan{Hi: []byte("z"), Timestamp: math.MaxUint64})
	must.Succeed(t, tree.MergeLevel0())
	if found, err := readAll(it); len(found) != 10 {
		t.Errorf("an iterator from before a compaction found %d keys: %v", len(found), err)
	}
	if _, ok := tree.readers.Load(replaced); ok {
		t.Error("a deleted SSTable still has a reader")
	}
}
