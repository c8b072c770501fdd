package ann

import (
	"bytes"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
)

func TestScore(t *testing.T) {
	const huge, tiny = math.MaxFloat32, math.SmallestNonzeroFloat32
	for _, c := range []struct {
		metric Metric
		a, b   []float32
		want   float64
	}{
		{Cosine, []float32{0.1, 0.7}, []float32{0.1, 0.7}, 0},
		{Cosine, []float32{1, 0}, []float32{0, 2}, 1},
		{Cosine, []float32{huge, 0}, []float32{-tiny, 0}, 2},
		{Cosine, []float32{0, 0}, []float32{0, 0}, 1},
		{Euclidean, []float32{1, 1}, []float32{4, 5}, 5},
		{Euclidean, []float32{huge}, []float32{-huge}, 2 * huge},
		{DotProduct, []float32{1, 2}, []float32{3, -4}, -5},
		{DotProduct, []float32{huge}, []float32{huge}, huge * huge},
	} {
		if got := c.metric.Score(c.a, c.b); got != c.want {
			t.Errorf("%s of %v and %v = %v, want %v", metricNames[c.metric], c.a, c.b, got, c.want)
		}
	}
}

func TestInvalidInputChangesNothing(t *testing.T) {
	f := newFixture(t, Config{2, 1, Cosine}, 1<<20)
	for _, bad := range []Entry{
		{Vector: []float32{}},
		{Vector: []float32{1, 2, 3}},
		{Vector: []float32{1, float32(math.NaN())}},
		{Vector: []float32{float32(math.Inf(-1)), 0}},
		{Vector: []float32{1, 2}, Labels: []uint64{1, 2}},
		{Key: make([]byte, engine.MaxKeySize)},
	} {
		if err := f.Update([]Entry{{Key: keyOf(1), Vector: []float32{1, 2}}, bad}); err == nil || f.Stats().Entries != 0 {
			t.Errorf("Update of %v returned %v and left %+v", bad.Vector, err, f.Stats())
		}
		if _, err := f.Search(t.Context(), Query{Vector: bad.Vector, K: 1}, nil); err == nil && bad.Labels == nil {
			t.Errorf("Search accepted %v", bad.Vector)
		}
	}
	for _, c := range []Config{{0, 0, Cosine}, {4097, 0, Cosine}, {1, -1, Cosine}, {1, 0, 3}} {
		if _, err := Open(f.engine, []byte("other"), c, f.cache); err == nil {
			t.Errorf("Open accepted %+v", c)
		}
	}
	if _, err := Open(f.engine, testPrefix, Config{2, 1, Euclidean}, f.cache); storage.KindOf(err) != storage.Corrupt {
		t.Errorf("Open with another metric returned %v", err)
	}
	check(t, f.Close())
	if _, err := f.Search(t.Context(), Query{Vector: []float32{1, 2}, K: 1}, nil); !errors.Is(err, ErrClosed) || !errors.Is(f.Update(nil), ErrClosed) {
		t.Errorf("a closed index returned %v", err)
	}
}

func TestStampsAndUnchangedEntries(t *testing.T) {
	f := newFixture(t, Config{1, 0, Euclidean}, 1<<20)
	f.fill(generate(10, func() []float32 { return []float32{1} }))
	before := *f.meta.Load()
	check(t, f.Update(append(slices.Clone(f.entries), Entry{Key: keyOf(99)})))
	if *f.meta.Load() != before {
		t.Error("unchanged entries were written")
	}
	f.entries[4].Size = 7
	check(t, f.Update(f.entries))
	for _, c := range []struct {
		hi    []byte
		limit int
	}{{keyOf(5), 10}, {nil, 2}} {
		keys, stamps, sizes, err := f.Stamps(keyOf(3), c.hi, c.limit)
		check(t, err)
		if !slices.EqualFunc(keys, [][]byte{keyOf(3), keyOf(4)}, bytes.Equal) || !slices.Equal(stamps, []uint64{4, 5}) || !slices.Equal(sizes, []int{0, 7}) {
			t.Errorf("Stamps = %v, %v, %v", keys, stamps, sizes)
		}
	}
}

func TestIndexSurvivesRestart(t *testing.T) {
	opts, config := engine.Options{Dir: t.TempDir()}, Config{16, 1, DotProduct}
	next := noise(rand.New(rand.NewPCG(1, 2)), 16)
	before := newFixtureIn(t, openEngine(t, opts), config, 1<<20)
	before.fill(generate(500, next))
	check(t, errors.Join(before.Flush(), before.Close(), before.engine.Close()))

	f := newFixtureIn(t, openEngine(t, opts), config, 1<<20)
	f.entries = before.entries
	f.checkStructure()
	f.checkRecall("after a restart", Query{K: 10}, generate(5, next))
}

func TestIndexTenTimesTheCache(t *testing.T) {
	const capacity = 112 << 10
	next := embeddings(rand.New(rand.NewPCG(2, 3)), 96, 50)
	f := newFixture(t, Config{96, 1, Cosine}, capacity)
	checkMemory := func() {
		t.Helper()
		var accounted, arrays int64
		for _, element := range f.cache.entries {
			l := element.Value.(*cacheEntry).list
			accounted += l.bytes() + cacheEntryBytes
			arrays += int64(cap(l.codes) + 8*cap(l.labels) + 72*l.len())
			if l.sketch != nil && l.sketch.built.Load() != nil {
				k := l.sketch.built.Load()
				arrays += int64(cap(k.bits) + 16*cap(k.rows) + cap(k.mean.codes))
			}
		}
		if used := f.cache.Bytes(); used > capacity || used != accounted || arrays > used {
			t.Fatalf("the cache counts %d of %d bytes; its lists count %d, and their arrays have %d", used, capacity, accounted, arrays)
		}
	}
	f.fill(generate(6000, next))
	if checkMemory(); f.Stats().StoredBytes < 10*capacity {
		t.Fatalf("the index is too small: %+v", f.Stats())
	}
	f.checkRecall("large group", Query{K: 10}, generate(20, next))
	checkMemory()

	for n := range 1000 {
		f.apply([]Entry{{Key: keyOf(6000 + n), Vector: next(), Group: uint64(1 + n), Labels: []uint64{0}}})
		if matches, _, _ := f.search(Query{Vector: next(), K: 10, Group: uint64(1 + n)}); len(matches) != 1 {
			t.Fatalf("a group of one entry has the matches %v", matches)
		}
	}
	checkMemory()
	if check(t, f.Close()); f.cache.Bytes() != 0 {
		t.Errorf("a closed index keeps %d bytes", f.cache.Bytes())
	}
}

func (f *fixture) records() (keys, values [][]byte) {
	check(f.t, scan(f.engine, f.prefix, prefixEnd(f.prefix), math.MaxInt, func(it *engine.Iterator) error {
		value, err := it.Value()
		keys, values = append(keys, bytes.Clone(it.Key())), append(values, bytes.Clone(value))
		return err
	}))
	return keys, values
}

// useEverything opens the fixture's index anew, and reads and changes all of it.
func (f *fixture) useEverything() error {
	x, err := Open(f.engine, f.prefix, f.config, NewCache(1<<20))
	if err != nil {
		return err
	}
	_, searchErr := x.Search(f.t.Context(), Query{Vector: f.entries[0].Vector, K: 1}, func(Candidate) (float64, bool) { return math.Inf(1), true })
	_, _, _, stampsErr := x.Stamps(nil, nil, math.MaxInt)
	var deletions []Entry
	for _, e := range f.entries {
		deletions = append(deletions, Entry{Key: e.Key})
	}
	updateErr := x.Update(deletions)
	for _, err := range []error{searchErr, stampsErr, updateErr} {
		if err != nil && storage.KindOf(err) != storage.Corrupt {
			f.t.Errorf("the error is not of kind Corrupt: %v", err)
		}
	}
	return errors.Join(searchErr, stampsErr, updateErr)
}

func TestDamageIsReportedAsCorrupt(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	f := newFixture(t, Config{4, 1, DotProduct}, 1<<20)
	f.fill(generate(maxRows+20, noise(r, 4)))
	keys, values := f.records()
	for i, key := range keys {
		kind, value := key[len(testPrefix)], values[i]
		// The last rows are centroids.
		if (kind == kindLocator || kind == kindRow && i < len(keys)-2) && i%16 != 0 {
			continue
		}
		flipped := bytes.Clone(value)
		flipped[r.IntN(len(value))] ^= 1 << r.IntN(8)
		damages := [][]byte{flipped, value[:r.IntN(len(value))], append(bytes.Clone(value), 0), values[(i+1)%len(values)]}
		if kind != kindLocator { // Without its locator, an entry is one that the index does not know.
			damages = append(damages, nil)
		}
		for n, damaged := range damages {
			var batch engine.Batch
			for j := range keys {
				batch.Put(keys[j], values[j])
			}
			if batch.Put(key, damaged); damaged == nil {
				batch.Delete(key)
			}
			check(t, f.engine.Commit(&batch))
			if err := f.useEverything(); storage.KindOf(err) != storage.Corrupt {
				t.Fatalf("damage %d of the record %q gave %v", n, key, err)
			}
		}
	}
}

// expiring is a context that ends after some checks.
type expiring struct {
	context.Context
	checks int
}

func (e *expiring) Err() error {
	if e.checks--; e.checks < 0 {
		return context.Canceled
	}
	return nil
}

func TestDestroyResumesAndSparesOtherIndexes(t *testing.T) {
	next := noise(rand.New(rand.NewPCG(4, 5)), 4)
	f := newFixture(t, Config{4, 0, Cosine}, 1<<20)
	f.fill(generate(1500, next))
	x, err := Open(f.engine, prefixEnd(testPrefix), f.config, f.cache)
	check(t, err)
	other := &fixture{Index: x, t: t}
	other.fill(generate(200, next))

	check(t, f.Close())
	if err := Destroy(&expiring{t.Context(), 1}, f.engine, testPrefix); !errors.Is(err, context.Canceled) {
		t.Fatalf("an interrupted Destroy returned %v", err)
	}
	if _, err := Open(f.engine, testPrefix, f.config, f.cache); storage.KindOf(err) != storage.Corrupt {
		t.Fatalf("Open of a partly destroyed index returned %v", err)
	}
	check(t, Destroy(t.Context(), f.engine, testPrefix))
	if keys, _ := f.records(); len(keys) != 0 {
		t.Errorf("%d keys are left", len(keys))
	}
	other.checkStructure()
}
