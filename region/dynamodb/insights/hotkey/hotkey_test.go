package hotkey

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func numbered(n uint64) Key { return Key{Partition: binary.BigEndian.AppendUint64(nil, n)} }

func numberOf(c Counter) uint64 { return binary.BigEndian.Uint64(c.Partition) }

// checkBounds compares a summary with exact weights.
func checkBounds(t rapid.TB, s *Summary, exact map[uint64]float64) {
	t.Helper()
	counters := map[uint64]Counter{}
	for _, c := range s.Counters {
		counters[numberOf(c)] = c
	}
	var total float64
	for key, weight := range exact {
		total += weight
		c, ok := counters[key]
		if !ok {
			c.Error = s.Floor
		}
		if weight < c.Weight || weight > c.Upper() {
			t.Fatalf("key %d has weight %v, outside [%v, %v]", key, weight, c.Weight, c.Upper())
		}
	}
	if s.Weight != total {
		t.Fatalf("the total is %v, want %v", s.Weight, total)
	}
}

func overTheWire(t *testing.T, s *Summary) *Summary {
	t.Helper()
	text, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	received := new(Summary)
	if err := json.Unmarshal(text, received); err != nil {
		t.Fatal(err)
	}
	return received
}

func TestFindsTopTenOfZipfOverMillionKeys(t *testing.T) {
	const keys, accesses = 1_000_000, 2_000_000
	random := rand.New(rand.NewPCG(1, 2))
	zipf := rand.NewZipf(random, 1.01, 1, keys-1)
	exact := map[uint64]float64{}
	single, nodes := New(128), []*Sketch{New(128), New(128), New(128)}
	for i := range keys + accesses {
		// Every key comes first, so the hot ones have to displace others.
		key, weight := uint64(keys-1-i), 0.5
		if i >= keys {
			key, weight = zipf.Uint64(), []float64{0.5, 1, 3, 12}[random.IntN(4)]
		}
		exact[key] += weight
		single.Add(numbered(key), weight, false)
		nodes[[]int{0, 0, 0, 1, 1, 2}[random.IntN(6)]].Add(numbered(key), weight, false)
	}
	heavy := maps.Clone(exact)
	maps.DeleteFunc(heavy, func(_ uint64, weight float64) bool { return weight < 100 })
	want := slices.SortedFunc(maps.Keys(heavy), func(a, b uint64) int { return cmp.Compare(exact[b], exact[a]) })[:10]

	var parts []*Summary
	for _, node := range nodes {
		parts = append(parts, overTheWire(t, node.Summary().Trim(4<<10)))
	}
	for name, summary := range map[string]*Summary{"one node": single.Summary(), "three nodes": Merge(parts...)} {
		checkBounds(t, summary, exact)
		for rank, c := range summary.Top(10) {
			if numberOf(c) != want[rank] || c.Weight < 0.99*exact[want[rank]] {
				t.Errorf("%s: rank %d is key %d with %v, want key %d with %v", name, rank+1, numberOf(c), c.Weight, want[rank], exact[want[rank]])
			}
		}
		if got := summary.UniqueKeys(); math.Abs(float64(got)/keys-1) > 0.1 {
			t.Errorf("%s: %d distinct keys, want about %d", name, got, keys)
		}
	}
}

func TestBoundsHoldThroughMergeAndTrim(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		merged, all := Merge(), map[uint64]float64{}
		for range rapid.IntRange(1, 4).Draw(t, "parts") {
			capacity := rapid.IntRange(1, 6).Draw(t, "capacity")
			sketch, exact := New(capacity), map[uint64]float64{}
			for _, key := range rapid.SliceOfN(rapid.Uint64Range(0, 60), 0, 200).Draw(t, "keys") {
				weight := float64(rapid.IntRange(1, 20).Draw(t, "halves")) / 2
				sketch.Add(numbered(key), weight, false)
				exact[key] += weight
				all[key] += weight
			}
			summary := sketch.Summary()
			checkBounds(t, summary, exact)
			if limit := summary.Weight / float64(capacity); summary.Floor > limit || len(summary.Counters) > capacity {
				t.Fatalf("%d counters with floor %v, want at most %d and %v", len(summary.Counters), summary.Floor, capacity, limit)
			}
			merged = Merge(merged, summary).Trim(rapid.IntRange(1000, 2000).Draw(t, "bytes"))
			checkBounds(t, merged, all)
		}
	})
}

func TestTotalsAndWrites(t *testing.T) {
	a, b := New(4), New(4)
	a.Add(numbered(1), 6, true)
	a.Add(numbered(1), 2, false)
	b.Add(numbered(1), 3, true)
	b.Add(numbered(2), 0.5, false)
	got := Merge(a.Summary(), New(4).Summary(), b.Summary())
	if want := (Totals{Count: 4, Weight: 11.5, Written: 9, Min: 0.5, Max: 6}); got.Totals != want {
		t.Errorf("totals are %+v, want %+v", got.Totals, want)
	}
	if c := got.Counters[0]; c.Weight != 11 || c.Written != 9 || c.Error != 0 {
		t.Errorf("the first counter is %+v", c)
	}
}

func TestLongKeysAreTruncatedButCountedSeparately(t *testing.T) {
	s := New(4)
	long := bytes.Repeat([]byte("k"), 2048)
	for _, last := range []byte("abb") {
		long[len(long)-1] = last
		s.Add(Key{Partition: long, Sort: long[:1024]}, 1, false)
	}
	got := s.Summary().Counters
	if len(got) != 2 || got[0].Weight != 2 || len(got[0].Partition) != MaxPartBytes || len(got[0].Sort) != MaxPartBytes {
		t.Errorf("counters are %+v", got)
	}
}

func TestUniqueKeys(t *testing.T) {
	for _, n := range []uint64{0, 1, 100, 300, 2500, 50_000} {
		a, b := New(128), New(128)
		for i := range n {
			a.Add(numbered(i), 1, false)
			b.Add(numbered(i/2), 1, false)
		}
		tolerance := 0.1 * float64(n)
		if n <= 128 {
			tolerance = 0
		}
		if got := Merge(a.Summary(), b.Summary()).UniqueKeys(); math.Abs(float64(got)-float64(n)) > tolerance {
			t.Errorf("estimated %d for %d keys", got, n)
		}
	}
}

func BenchmarkAdd(b *testing.B) {
	for _, keys := range []uint64{10, 1 << 40} {
		b.Run(fmt.Sprint(keys, " keys"), func(b *testing.B) {
			s, key := New(128), numbered(0)
			for b.Loop() {
				binary.BigEndian.PutUint64(key.Partition, rand.Uint64N(keys))
				s.Add(key, 1, false)
			}
		})
	}
}
