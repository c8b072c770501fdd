package ann

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage/engine"
)

// checkStructure compares the stored trees, the cache and the statistics with the fixture's entries.
func (f *fixture) checkStructure() {
	f.t.Helper()
	var want Stats
	var keys [][]byte
	var stamps []uint64
	var labels, gotLabels []string
	groups, ordered := map[uint64]int{}, map[uint64]uint64{}
	for _, e := range f.entries {
		if e.Vector != nil {
			want.Entries++
			want.Size += int64(e.Size)
			groups[e.Group]++
			if e.Ordered {
				ordered[e.Group]++
				want.StoredBytes -= int64(4 * len(e.Labels)) // it counts 32 bits for each
				for filter, label := range e.Labels {
					if label != 0 {
						labels = append(labels, string(append(f.labelKey(e.Group, filter, label), e.Key...)))
					}
				}
			}
			keys, stamps = append(keys, e.Key), append(stamps, e.Stamp)
		}
	}
	from := &snapshot{index: f.Index, version: f.meta.Load().version}
	defer from.close()
	for id, entries := range groups {
		g, err := f.getGroup(f.engine, id)
		check(f.t, err)
		if found := f.checkList(from, g.root, header{group: id, level: g.level}, &want); found != entries || g.entries != uint64(entries) {
			f.t.Fatalf("group %d has %d entries and counts %d, want %d", id, found, g.entries, entries)
		}
		if g.ordered != ordered[id] {
			f.t.Fatalf("group %d counts %d ordered entries, want %d", id, g.ordered, ordered[id])
		}
	}
	want.StoredBytes -= int64(8 * (len(ordered) + min(len(labels), 1))) // it counts no extensions
	want.Groups = len(groups)
	check(f.t, scan(f.engine, f.prefix, prefixEnd(f.prefix), math.MaxInt, func(it *engine.Iterator) error {
		value, err := it.Value()
		want.StoredBytes += int64(len(it.Key()) + len(value))
		if it.Key()[len(f.prefix)] == kindLabel {
			gotLabels = append(gotLabels, string(it.Key()))
		}
		return err
	}))
	if slices.Sort(labels); !slices.Equal(gotLabels, labels) {
		f.t.Fatalf("the %d label records differ from the %d labels", len(gotLabels), len(labels))
	}
	if got := f.Stats(); got != want {
		f.t.Fatalf("Stats = %+v, want %+v", got, want)
	}
	gotKeys, gotStamps, _, err := f.Stamps(nil, nil, math.MaxInt)
	check(f.t, err)
	if !slices.EqualFunc(gotKeys, keys, bytes.Equal) || !slices.Equal(gotStamps, stamps) {
		f.t.Fatal("Stamps differs from the entries")
	}
}

func (f *fixture) checkList(from *snapshot, id uint64, want header, stats *Stats) (entries int) {
	stats.Lists++
	h, err := f.getHeader(f.engine, id)
	check(f.t, err)
	if h.group != want.group || h.level != want.level || h.parent != want.parent || h.rows == 0 || h.rows > 2*maxRows ||
		h.parent != 0 && h.maxNorm != want.maxNorm {
		f.t.Fatalf("list %d has the header %+v, want %+v", id, h, want)
	}
	stored, err := from.load(id)
	check(f.t, err)
	cached, err := from.read(id)
	check(f.t, err)
	for i, r := range stored.refs {
		j := cached.find(r.key)
		if cached.len() != stored.len() || j < 0 || cached.refs[j] != r || !slices.Equal(cached.code(j), stored.code(i)) {
			f.t.Fatalf("list %d differs in the cache", id)
		}
		if h.level > 0 {
			entries += f.checkList(from, r.child, header{group: h.group, level: h.level - 1, parent: id, maxNorm: math.Float64bits(r.maxNorm)}, stats)
			continue
		}
		var at locator
		_, err := getFields(f.engine, f.locatorKey(r.key), at.fields())
		check(f.t, err)
		if at != (locator{id, r.stamp, uint64(r.size)}) {
			f.t.Fatalf("a row of list %d has the locator %+v", id, at)
		}
		entries++
	}
	return entries
}

// awkward mixes ordinary vectors with zeros, copies, constant vectors and the extremes of float32.
func awkward(r *rand.Rand, dimensions int) func() []float32 {
	draw := noise(r, dimensions)
	popular := draw()
	extreme := scaled(draw, func() float64 { return []float64{0, 1e-44, 1e-38, 1e-9, 1e9, 1e38, 1e45}[r.IntN(7)] })
	return func() []float32 {
		switch r.IntN(8) {
		case 0:
			return popular
		case 1:
			return slices.Repeat([]float32{float32(r.IntN(5) - 2)}, dimensions)
		case 2, 3:
			return extreme()
		}
		return draw()
	}
}

func TestSmallGroupsEqualBruteForce(t *testing.T) {
	for metric, name := range metricNames {
		for _, c := range []struct {
			dimensions, keys int
			cacheBytes       int64
		}{{1, 900, 1 << 20}, {3, 900, 0}, {37, 1500, 96 << 10}, {4096, 250, 8 << 20}} {
			t.Run(fmt.Sprint(name, "/", c.dimensions), func(t *testing.T) {
				r := rand.New(rand.NewPCG(uint64(metric), uint64(c.dimensions)))
				f := newFixture(t, Config{c.dimensions, 2, metric}, c.cacheBytes)
				next := awkward(r, c.dimensions)
				group := func() uint64 { return uint64(max(0, r.IntN(20)-16)) }
				for _, deletions := range []float64{0, 0.1, 0.5, 0.95, 0.1} {
					entries := make([]Entry, c.keys)
					for i := range entries {
						entries[i] = Entry{Key: keyOf(r.IntN(c.keys))}
						if r.Float64() >= deletions {
							labels := []uint64{r.Uint64N(3), r.Uint64N(20) << 40}
							entries[i] = Entry{entries[i].Key, next(), group(), labels, labels[1] > 0 || r.IntN(2) == 0, 0, r.IntN(100)}
						}
					}
					f.apply(entries)
					if f.maintain(); r.IntN(2) == 0 {
						f.reopen()
					}
					f.checkStructure()
					for range 15 {
						q := Query{Vector: next(), K: 1 + r.IntN(30), Group: group(), Match: labeled(r.Uint64N(3), r.Uint64N(2)<<40)}
						if r.IntN(3) == 0 {
							q.Accept = func(key []byte) bool { return numberOf(key) < c.keys/3 }
						}
						if got, examined, _ := f.search(q); !examined.Exact || !slices.Equal(got, f.bruteForce(q)) {
							t.Fatalf("got %v, %+v, want %v", got, examined, f.bruteForce(q))
						}
					}
				}
			})
		}
	}
}

func TestTreeGrowsAndShrinksToNothing(t *testing.T) {
	for metric, name := range metricNames {
		t.Run(name, func(t *testing.T) {
			const n = 9000
			r := rand.New(rand.NewPCG(3, uint64(metric)))
			f := newFixture(t, Config{4, 0, metric}, 8<<20)
			empty := f.Stats()
			f.fill(generate(n, awkward(r, 4)))
			if g, _ := f.getGroup(f.engine, 0); g.level < 2 {
				t.Fatalf("the root is at level %d, so no list of centroids has split", g.level)
			}
			f.checkStructure()
			f.maintain()
			for numbers := range slices.Chunk(r.Perm(n), n/3-50) {
				f.checkStructure()
				var entries []Entry
				for _, number := range numbers {
					entries = append(entries, Entry{Key: keyOf(number)})
				}
				f.apply(entries)
			}
			if f.checkStructure(); f.Stats() != empty {
				t.Errorf("Stats = %+v, want %+v", f.Stats(), empty)
			}
		})
	}
}
