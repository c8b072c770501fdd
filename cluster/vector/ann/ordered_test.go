package ann

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage/engine"
)

// within asks for the entries in a cover.
func within(vector []float32, cover ...Range) Query {
	return Query{Vector: vector, K: 10, Covers: []Cover{cover}, Match: each(2, func(labels []uint64) bool {
		return slices.ContainsFunc(cover, func(r Range) bool { return r.Lo <= labels[r.Filter] && labels[r.Filter] <= r.Hi })
	})}
}

func TestRareLabelsAreFoundWithoutTheOtherLists(t *testing.T) {
	const n, base = 2 * exactEntries, 1 << 40
	r := rand.New(rand.NewPCG(5, 6))
	next := noise(r, 8)
	f := newFixture(t, Config{8, 2, Euclidean}, 64<<10)
	entry := func(number int) Entry {
		return Entry{Key: keyOf(number), Vector: next(), Labels: []uint64{base + r.Uint64N(n), math.MaxUint64 - r.Uint64N(n)}, Ordered: true}
	}
	var entries []Entry
	for number := range n {
		entries = append(entries, entry(number))
	}
	for range n / 8 { // some keys change twice in a commit
		number := r.IntN(n)
		entries = append(entries, entry(number), entry(number), Entry{Key: keyOf(r.IntN(n))})
	}
	f.apply(entries)
	f.checkStructure()

	search := func(name string, q Query, maxLists int) Examined {
		t.Helper()
		got, examined, _ := f.search(q)
		if want := f.bruteForce(q); !slices.Equal(got, want) || examined.Lists > maxLists {
			t.Fatalf("%s: got %v from %d lists, want %v from at most %d", name, got, examined.Lists, want, maxLists)
		}
		return examined
	}
	for range 20 {
		lo := base + r.Uint64N(n)
		search("no entries", within(next(), Range{0, lo, lo - 1}), 0)
		search("fewer than K", within(next(), Range{0, lo, lo + 2}), 0)
		search("more than K", within(next(), Range{0, lo, lo + 25}), 45)
		search("the last labels", within(next(), Range{1, math.MaxUint64 - 25, math.MaxUint64}), 45)
		search("overlapping ranges", within(next(), Range{0, lo, lo + 15}, Range{0, lo + 5, lo + 20}, Range{1, math.MaxUint64 - 5, math.MaxUint64}), 45)
		q := within(next(), Range{0, lo, lo + 2})
		q.Covers = append([]Cover{{{1, 1, math.MaxUint64}}}, q.Covers...)
		q.Accept = func(key []byte) bool { return numberOf(key)%2 == 0 }
		search("the second cover", q, 0)
	}

	// One entry without label records makes the order incomplete.
	f.apply([]Entry{{Key: keyOf(0), Vector: next(), Labels: []uint64{7, 7}}})
	if search("an entry that is not ordered", within(next(), Range{0, 7, 7}), math.MaxInt).Vectors != 1 {
		t.Error("the entry was not compared")
	}
	f.apply([]Entry{entry(0)})
	search("after its upgrade", within(next(), Range{0, 7, 7}), 0)
}

// Release 68a1ba69 refuses records of any other size.
func TestIndexWithoutOrderedEntriesHasReleasedFormat(t *testing.T) {
	f := newFixture(t, Config{2, 1, Cosine}, 1<<20)
	f.fill([][]float32{{1, 2}})
	sizes := map[byte]int{kindMeta: 116, kindGroup: 28, kindHeader: 44, kindLocator: 28, kindRow: 50}
	check(t, scan(f.engine, f.prefix, prefixEnd(f.prefix), math.MaxInt, func(it *engine.Iterator) error {
		value, err := it.Value()
		if kind := it.Key()[len(f.prefix)]; len(value) != sizes[kind] {
			t.Errorf("record %c has %d bytes, want %d", kind, len(value), sizes[kind])
		}
		return err
	}))
	if f.Update([]Entry{{Key: keyOf(1), Vector: []float32{1, 2}, Labels: []uint64{1 << 32}}}) == nil {
		t.Error("a label that does not fit the format was accepted")
	}
}
