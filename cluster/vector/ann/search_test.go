package ann

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/roundtabledb/roundtable/storage/engine"
)

func (f *fixture) checkRecall(what string, q Query, vectors [][]float32) quality {
	f.t.Helper()
	mean := f.measure(q, vectors)
	f.t.Logf("%s: %+v", what, mean)
	if mean.recall < 0.95 || mean.visits > 2*float64(q.K) {
		f.t.Errorf("%s: %+v, want a recall of 0.95 with at most %d visits", what, mean, 2*q.K)
	}
	return mean
}

func TestRecall(t *testing.T) {
	random := func() *rand.Rand { return rand.New(rand.NewPCG(4, 4)) }
	lengths := random()
	for _, c := range []struct {
		name   string
		metric Metric
		next   func() []float32
	}{
		{"embeddings", Euclidean, embeddings(random(), 100, 50)},
		{"noise", Cosine, noise(random(), 64)},
		{"few dimensions", Euclidean, noise(random(), 3)},
		{"different lengths", DotProduct, scaled(embeddings(random(), 64, 50), func() float64 { return math.Exp(lengths.NormFloat64()) })},
		{"huge values", Euclidean, scaled(embeddings(random(), 64, 50), func() float64 { return 1e38 })},
	} {
		t.Run(c.name, func(t *testing.T) {
			base, queries := generate(8000, c.next), generate(40, c.next)
			f := newFixture(t, Config{len(base[0]), 1, c.metric}, 64<<20)
			f.fill(base)
			f.checkRecall("all", Query{K: 10}, queries)
			f.checkRecall("1% by label", Query{K: 10, Match: labeled(7)}, queries)
			f.checkRecall("1% by key", Query{K: 10, Accept: func(key []byte) bool { return numberOf(key) < 80 }}, queries[:10])
			far := func(key []byte) bool {
				return c.metric.Score(base[numberOf(key)], base[0]) > c.metric.Score(base[1], base[0])
			}
			f.checkRecall("one region", Query{K: 10, Accept: far}, queries[:10])
		})
	}
}

func TestChurnKeepsRecallAndSpace(t *testing.T) {
	const n = 8000
	r := rand.New(rand.NewPCG(5, 5))
	f := newFixture(t, Config{64, 1, Cosine}, 64<<20)
	f.fill(generate(n, embeddings(r, 64, 50)))
	fresh := f.Stats()
	var next func() []float32
	for range 3 {
		// Each round deletes half of the entries, and then replaces all with other topics.
		var deletions []Entry
		for _, number := range r.Perm(n)[:n/2] {
			deletions = append(deletions, Entry{Key: keyOf(number)})
		}
		f.apply(deletions)
		next = embeddings(r, 64, 50)
		f.fill(generate(n, next))
	}
	queries := generate(40, next)
	f.checkRecall("1%", Query{K: 10, Match: labeled(7)}, queries)
	f.checkRecall("before maintenance", Query{K: 10}, queries)
	f.maintain()
	if mean := f.checkRecall("after maintenance", Query{K: 10}, queries); mean.vectors > 0.7*n {
		t.Errorf("a search examines %.0f of %d vectors", mean.vectors, n)
	}
	if f.checkStructure(); f.Stats().StoredBytes > fresh.StoredBytes*21/20 {
		t.Errorf("the index grew from %+v to %+v", fresh, f.Stats())
	}
}

func TestManyCopiesOfOneVector(t *testing.T) {
	for metric, name := range metricNames {
		t.Run(name, func(t *testing.T) {
			next := noise(rand.New(rand.NewPCG(6, 6)), 8)
			base := slices.Concat(slices.Repeat([][]float32{next()}, 5000), generate(500, next), slices.Repeat([][]float32{make([]float32, 8)}, 500))
			f := newFixture(t, Config{8, 0, metric}, 64<<20)
			f.fill(base)
			f.maintain()
			f.checkStructure()
			queries := append(generate(20, next), base[0], base[len(base)-1])
			if mean := f.measure(Query{K: 10}, queries); mean.recall < 0.95 || mean.visits > 100 {
				t.Errorf("got %+v", mean)
			}
		})
	}
}

// The 8-bit codes of these vectors are all the same.
func TestVectorsFarFromTheOrigin(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 7))
	next := func() []float32 { return []float32{48 + r.Float32()/10, 11 + r.Float32()/10, 500 + r.Float32()/10} }
	f := newFixture(t, Config{3, 0, Euclidean}, 64<<20)
	f.fill(generate(5000, next))
	if mean := f.measure(Query{K: 10}, generate(5, next)); mean.recall < 0.95 {
		t.Errorf("got %+v", mean)
	}
}

func TestSearchGoesOnAfterRejections(t *testing.T) {
	next := embeddings(rand.New(rand.NewPCG(8, 8)), 64, 50)
	f := newFixture(t, Config{64, 0, Cosine}, 64<<20)
	f.fill(generate(6000, next))
	for _, valid := range []int{3, 10, 100, 600} {
		found, wanted := 0, 0
		for range 10 {
			q, best, seen := Query{Vector: next(), K: 10}, topK{k: 10}, map[int]bool{}
			limit := math.Inf(1)
			_, err := f.Search(t.Context(), q, func(c Candidate) (float64, bool) {
				n := numberOf(c.Key)
				if seen[n] {
					t.Fatalf("candidate %d came twice", n)
				}
				if seen[n] = true; n < valid {
					limit = best.add(f.match(q, n))
				}
				return limit, true
			})
			check(t, err)
			q.Accept = func(key []byte) bool { return numberOf(key) < valid }
			want := f.bruteForce(q)
			if wanted += len(want); len(best.matches) != len(want) {
				t.Fatalf("got %d results, want %d", len(best.matches), len(want))
			}
			for _, m := range want {
				if slices.Contains(best.matches, m) {
					found++
				}
			}
		}
		if found < wanted*95/100 {
			t.Errorf("with %d valid entries, found %d of %d", valid, found, wanted)
		}
	}
}

func TestSearchStops(t *testing.T) {
	next := noise(rand.New(rand.NewPCG(9, 9)), 4)
	f := newFixture(t, Config{4, 0, Cosine}, 1<<20)
	f.fill(generate(300, next))
	visits := 0
	examined, err := f.Search(t.Context(), Query{Vector: next(), K: 10}, func(Candidate) (float64, bool) {
		visits++
		return math.Inf(1), false
	})
	if visits != 1 || examined.Exact || err != nil {
		t.Errorf("a stopped search made %d visits and returned %+v, %v", visits, examined, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err = f.Search(ctx, Query{Vector: next(), K: 10}, func(Candidate) (float64, bool) {
		cancel()
		return math.Inf(1), true
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled search returned %v", err)
	}
}

// A search sees some commit, as a restart after a crash does. In each, it must find every entry that
// the writer leaves alone exactly once, although splits and merges move them.
func TestEveryCommitIsConsistentForConcurrentSearches(t *testing.T) {
	const stable, changing = 600, 1200
	r := rand.New(rand.NewPCG(10, 10))
	next := noise(r, 64)
	f := newFixtureIn(t, openEngine(t, engine.Options{Dir: t.TempDir()}), Config{64, 0, Euclidean}, 200<<10)
	f.fill(generate(stable, next))
	var done atomic.Bool
	var searchers sync.WaitGroup
	defer searchers.Wait()
	defer done.Store(true)
	for _, vector := range generate(2, next) {
		searchers.Go(func() {
			for last := false; !last; {
				last = done.Load()
				seen := make([]int, stable+changing)
				_, err := f.Search(t.Context(), Query{Vector: vector, K: 1}, func(c Candidate) (float64, bool) {
					seen[numberOf(c.Key)]++
					return math.Inf(1), true
				})
				if err != nil || slices.Contains(seen[:stable], 0) || slices.Max(seen) > 1 {
					t.Errorf("a search lost or repeated an entry, or failed: %v", err)
					return
				}
			}
		})
	}
	for round := range 5 {
		entries := make([]Entry, changing)
		for i := range entries {
			if entries[i].Key = keyOf(stable + i); round%2 == 0 {
				entries[i].Vector = next()
			}
		}
		f.apply(entries)
		f.maintain()
		check(t, f.engine.Checkpoint())
	}
	f.checkStructure()
}

func TestConcurrentSearchesShareSketches(t *testing.T) {
	next := embeddings(rand.New(rand.NewPCG(11, 11)), 64, 50)
	f := newFixture(t, Config{64, 0, Cosine}, 64<<20)
	base := generate(5000, next)
	f.fill(base)
	var searchers sync.WaitGroup
	for first := range 3 {
		searchers.Go(func() {
			for n := first; n < 90; n += 3 {
				found := -1
				_, err := f.Search(t.Context(), Query{Vector: base[n], K: 1}, func(c Candidate) (float64, bool) {
					found = numberOf(c.Key)
					return 0, false
				})
				if err != nil || found != n {
					t.Errorf("the search for vector %d found %d: %v", n, found, err)
				}
			}
		})
	}
	defer searchers.Wait()
	for n := range 200 {
		f.apply([]Entry{{Key: keyOf(4900 + n), Vector: next()}})
	}
}
