package dataset

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/item"
)

type value struct {
	S, N *string
	B    []byte
	M    map[string]value
	L    []value
}

func (v value) size() (n int) {
	switch {
	case v.S != nil:
		return len(*v.S)
	case v.N != nil:
		return must.Get(item.ParseNumber(*v.N)).Size()
	case v.B != nil:
		return len(v.B)
	case v.M != nil:
		return 3 + len(v.M) + sizeOf(v.M)
	case v.L != nil:
		for _, element := range v.L {
			n += 1 + element.size()
		}
		return 3 + n
	}
	return 1
}

func sizeOf(attributes map[string]value) (n int) {
	for name, v := range attributes {
		n += len(name) + v.size()
	}
	return n
}

func parse(t *testing.T, text []byte) (attributes map[string]value) {
	t.Helper()
	if err := json.Unmarshal(text, &attributes); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return attributes
}

func near(got, want, tolerance float64) bool { return math.Abs(got/want-1) <= tolerance }

func TestItems(t *testing.T) {
	for _, s := range []*Set{Realistic(1, 600_000), Incompressible(1, 100_000)} {
		keys := map[string]bool{}
		for b := range s.Batches() {
			table, first := s.Batch(b)
			for n := first; n < first+BatchItems; n++ {
				it, later := s.Item(table, n, 0), s.Item(table, n, 1)
				attributes := parse(t, later.JSON)
				_, expires := attributes["ttl"]
				switch {
				case n >= s.Items(table) || keys[it.PK+"|"+it.SK]:
					t.Fatalf("item %d is out of range, or repeats a key: %s", n, it.JSON)
				case *attributes["pk"].S != it.PK || *attributes["sk"].S != it.SK || *attributes["gpk"].S != it.IndexPK || expires != table.TTL:
					t.Fatalf("%s has other keys than %s, or a wrong TTL", later.JSON, it.JSON)
				case bytes.Equal(it.JSON, later.JSON) || !bytes.Equal(it.JSON, s.Item(table, n, 0).JSON):
					t.Fatalf("%s does not depend on its version alone", it.JSON)
				case !near(float64(later.Size), float64(sizeOf(attributes)), 0.01): // the size of a number is approximate
					t.Fatalf("%s has %d bytes, not %d", later.JSON, sizeOf(attributes), later.Size)
				}
				keys[it.PK+"|"+it.SK] = true
			}
		}
	}
	if Realistic(1, 0).Item(shop, 0, 0).PK == Realistic(2, 0).Item(shop, 0, 0).PK {
		t.Error("the seed has no effect")
	}
}

func TestShuffleIsAPermutation(t *testing.T) {
	s := Realistic(1, 1e6)
	for _, table := range s.Tables {
		var all []int
		for n := range s.Items(table) {
			all = append(all, s.Shuffle(table, n))
		}
		if slices.IsSorted(all) {
			t.Errorf("%s is not shuffled", table.Name)
		}
		slices.Sort(all)
		if all[0] != 0 || all[len(all)-1] != len(all)-1 || len(slices.Compact(all)) != s.Items(table) {
			t.Errorf("%s has lost items", table.Name)
		}
	}
}

// snappyRatio compresses blocks of 8 KiB.
func snappyRatio(text []byte) float64 {
	stored := 0
	for block := range slices.Chunk(text, 8<<10) {
		stored += len(s2.EncodeSnappy(nil, block))
	}
	return float64(stored) / float64(len(text))
}

// Published figures depend on the mix, and on how well it compresses.
func TestSharesAndCompression(t *testing.T) {
	const total = 2.1e6
	s := Realistic(1, total)
	for table, want := range map[*Table]struct{ share, ratio float64 }{shop: {0.6, 0.37}, readings: {0.2, 0.3}, sessions: {0.2, 0.65}} {
		var text []byte
		size := 0
		for n := range s.Items(table) {
			it := s.Item(table, n, 0)
			text, size = append(text, it.JSON...), size+it.Size
		}
		if share, ratio := float64(size)/total, snappyRatio(text); !near(share, want.share, 0.1) || !near(ratio, want.ratio, 0.05) {
			t.Errorf("%s has a share of %.3f and compresses to %.3f, want %v", table.Name, share, ratio, want)
		}
	}
	var letters strings.Builder
	for seed := range uint64(200) {
		letters.WriteString(Letters(seed, 100))
	}
	if ratio := snappyRatio([]byte(letters.String())); ratio < 0.99 {
		t.Errorf("letters compress to %.2f", ratio)
	}
}

func TestOrdersHaveTheirSize(t *testing.T) {
	for n := range 1000 {
		text := Order(n*7919, n%3)
		if size := sizeOf(parse(t, []byte("{"+text+"}"))); !near(float64(size), OrderBytes, 0.01) {
			t.Fatalf("%s has %d bytes", text, size)
		}
	}
}
