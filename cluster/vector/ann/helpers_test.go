package ann

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage/engine"
)

var (
	testPrefix  = []byte("index/")
	metricNames = map[Metric]string{Cosine: "cosine", Euclidean: "euclidean", DotProduct: "dot"}
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openEngine(t testing.TB, opts engine.Options) *engine.Engine {
	e, err := engine.Open(opts)
	check(t, err)
	t.Cleanup(func() { e.Close() })
	return e
}

func keyOf(n int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n)) }

func numberOf(key []byte) int { return int(binary.BigEndian.Uint32(key)) }

// fixture is an index and the entries that it should have, by the number in their key.
type fixture struct {
	*Index
	t       testing.TB
	entries []Entry
	stamp   uint64
}

func newFixture(t testing.TB, c Config, cacheBytes int64) *fixture {
	return newFixtureIn(t, openEngine(t, engine.Options{InMemory: true}), c, cacheBytes)
}

func newFixtureIn(t testing.TB, e *engine.Engine, c Config, cacheBytes int64) *fixture {
	x, err := Open(e, testPrefix, c, NewCache(cacheBytes))
	check(t, err)
	return &fixture{Index: x, t: t}
}

func (f *fixture) reopen() {
	check(f.t, f.Close())
	x, err := Open(f.engine, f.prefix, f.config, f.cache)
	check(f.t, err)
	f.Index = x
}

func (f *fixture) apply(entries []Entry) {
	for i := range entries {
		f.stamp++
		entries[i].Stamp = f.stamp
		n := numberOf(entries[i].Key)
		for len(f.entries) <= n {
			f.entries = append(f.entries, Entry{})
		}
		f.entries[n] = entries[i]
	}
	for batch := range slices.Chunk(entries, 256) {
		check(f.t, f.Update(batch))
	}
}

// labeled matches the entries with the given labels. 0 matches any.
func labeled(want ...uint64) func([]uint64) uint64 {
	return each(len(want), func(labels []uint64) bool {
		return slices.EqualFunc(want, labels, func(w, label uint64) bool { return w == 0 || w == label })
	})
}

// each makes a Query.Match from a test of one entry.
func each(filters int, match func(labels []uint64) bool) func([]uint64) uint64 {
	return func(labels []uint64) (entries uint64) {
		for i := range len(labels) / filters {
			if match(labels[i*filters:][:filters]) {
				entries |= 1 << i
			}
		}
		return entries
	}
}

// fill sets the first keys to the vectors. With filters, each label selects 1% of them.
func (f *fixture) fill(vectors [][]float32) {
	entries := make([]Entry, len(vectors))
	for n, v := range vectors {
		entries[n] = Entry{Key: keyOf(n), Vector: v, Labels: slices.Repeat([]uint64{uint64(1 + n%100)}, f.config.Filters)}
	}
	f.apply(entries)
}

func (f *fixture) maintain() {
	for more := true; more; {
		var err error
		more, err = f.Maintain(f.t.Context())
		check(f.t, err)
	}
}

type match struct {
	distance float64
	number   int
}

// topK keeps the best matches, with ties by key.
type topK struct {
	k       int
	matches []match
}

func (t *topK) add(m match) (limit float64) {
	if len(t.matches) < t.k || m.distance <= t.matches[t.k-1].distance {
		i, _ := slices.BinarySearchFunc(t.matches, m, func(a, b match) int {
			return cmp.Or(cmp.Compare(a.distance, b.distance), cmp.Compare(a.number, b.number))
		})
		t.matches = slices.Insert(t.matches, i, m)
	}
	if len(t.matches) < t.k {
		return math.Inf(1)
	}
	t.matches = t.matches[:t.k]
	return t.matches[t.k-1].distance
}

func (f *fixture) match(q Query, n int) match {
	m := f.config.Metric
	return match{m.Distance(m.Score(q.Vector, f.entries[n].Vector)), n}
}

func selects(q Query, e *Entry) bool {
	if e.Vector == nil || e.Group != q.Group {
		return false
	}
	if q.Match != nil && q.Match(e.Labels) == 0 {
		return false
	}
	return q.Accept == nil || q.Accept(e.Key)
}

func (f *fixture) bruteForce(q Query) []match {
	best := topK{k: q.K}
	for n := range f.entries {
		if selects(q, &f.entries[n]) {
			best.add(f.match(q, n))
		}
	}
	return best.matches
}

func (f *fixture) search(q Query) (matches []match, examined Examined, visits int) {
	best := topK{k: q.K}
	examined, err := f.Search(f.t.Context(), q, func(c Candidate) (float64, bool) {
		visits++
		n := numberOf(c.Key)
		if !selects(q, &f.entries[n]) {
			f.t.Fatalf("candidate %d is deleted or does not match the query", n)
		}
		return best.add(f.match(q, n)), true
	})
	check(f.t, err)
	return best.matches, examined, visits
}

// quality has averages over some queries.
type quality struct{ recall, vectors, visits float64 }

// measure runs q with each of the vectors. A match that ties with the K-th counts as found.
func (f *fixture) measure(q Query, vectors [][]float32) (mean quality) {
	share := 1 / float64(len(vectors))
	for _, q.Vector = range vectors {
		want := f.bruteForce(q)
		got, examined, visits := f.search(q)
		if len(got) != len(want) {
			f.t.Fatalf("got %d results, want %d", len(got), len(want))
		}
		for _, m := range got {
			if m.distance <= want[len(want)-1].distance {
				mean.recall += share / float64(len(want))
			}
		}
		mean.vectors += share * float64(examined.Vectors)
		mean.visits += share * float64(visits)
	}
	return mean
}

func generate(n int, next func() []float32) [][]float32 {
	vectors := make([][]float32, n)
	for i := range vectors {
		vectors[i] = next()
	}
	return vectors
}

// noise draws vectors without structure, which is the hardest case for an index.
func noise(r *rand.Rand, dimensions int) func() []float32 {
	return func() []float32 {
		v := make([]float32, dimensions)
		for i := range v {
			v[i] = float32(r.NormFloat64())
		}
		return v
	}
}

// embeddings draws vectors that resemble those of a text model. They share a mean, have a slowly
// decaying spectrum, and mix topics and subtopics of uneven popularity, so that clusters overlap.
func embeddings(r *rand.Rand, dimensions, topics int) func() []float32 {
	draw := noise(r, dimensions)
	mean, centers, subtopics := draw(), generate(topics, draw), generate(16*topics, draw)
	spectrum := make([]float32, dimensions)
	for i, rank := range r.Perm(dimensions) {
		spectrum[i] = float32(math.Pow(float64(rank+4), -0.45))
	}
	popular := func(n int) int { return int(float64(n) * math.Pow(r.Float64(), 2)) }
	return func() []float32 {
		v, topic := draw(), popular(topics)
		first, sub, second := centers[topic], subtopics[16*topic+popular(16)], centers[popular(topics)]
		mix := 0.6 * r.Float32()
		for i := range v {
			v[i] = spectrum[i] * (0.5*mean[i] + (1-mix)*(first[i]+0.6*sub[i]) + mix*second[i] + 0.8*v[i])
		}
		return v
	}
}

// scaled multiplies each vector by a factor.
func scaled(next func() []float32, factor func() float64) func() []float32 {
	return func() []float32 {
		v, f := next(), factor()
		for i := range v {
			v[i] = float32(min(max(float64(v[i])*f, -math.MaxFloat32), math.MaxFloat32))
		}
		return v
	}
}
