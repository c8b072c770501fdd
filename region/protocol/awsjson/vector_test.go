package awsjson

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage/item"
)

func TestVectorRoundsLikeParseFloat(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 50_000 {
		f := random.NormFloat64() * math.Pow(10, float64(random.IntN(14)-10))
		if low := float32(f); random.IntN(2) == 0 { // halfway between two float32s
			f = (float64(low) + float64(math.Nextafter32(low, 1e9))) / 2
		}
		text := strconv.FormatFloat(f, "efgE"[random.IntN(4)], random.IntN(22)-1, 64)
		want, _ := strconv.ParseFloat(text, 32)
		got, err := NewReader([]byte(`[{"N":"` + text + `"}]`)).Vector("v")
		if err != nil || len(got) != 1 || got[0] != float32(want) {
			t.Fatalf("%s: got %v, %v, want %v", text, got, err, float32(want))
		}
	}
}

// FuzzVector compares Vector with the general reader of values.
func FuzzVector(f *testing.F) {
	for _, number := range []string{"0", "-0", "1.", ".5", "-", ".", "", "+1", "1e5", "1e-", "1e-100", "0e-999", "1e39", "1.2.3", `\u0031`, "12345678901234567890"} {
		f.Add(`[{"N":"` + number + `"}, {"N": "2.5e-07"}]`)
	}
	for _, list := range []string{`null`, `[]`, `[null]`, `[{"S":"1"}]`, `[{"N":1}]`, `[ { "N" : "1" } ]`, `[{"N":"1","S":"1"}]`, `[{"N":"1"}`, `[{"N": "1`, `[{"N":"1"},]`} {
		f.Add(list)
	}
	f.Fuzz(func(t *testing.T, list string) {
		fast, general := NewReader([]byte(list)), NewReader([]byte(list))
		got, invalid := fast.Vector("v")
		values, err := general.ValueList()
		valid := err == nil && general.End() == nil && len(values) <= 4096
		var want []float32
		for _, v := range values {
			if valid = valid && v.Kind() == item.N; valid {
				f, err := strconv.ParseFloat(v.Number().String(), 32)
				want, valid = append(want, float32(f)), err == nil
			}
		}
		if accepted := invalid == nil && fast.End() == nil; accepted != valid || valid && !slices.Equal(got, want) {
			t.Errorf("got %v, %v, %v; want %v, valid: %v", got, invalid, fast.End(), want, valid)
		}
	})
}

func BenchmarkVector(b *testing.B) {
	elements := make([]string, 384)
	for i := range elements {
		elements[i] = `{"N":"` + strconv.FormatFloat(math.Sin(float64(i))/20, 'g', -1, 32) + `"}`
	}
	list := []byte("[" + strings.Join(elements, ",") + "]")
	for b.Loop() {
		if _, err := NewReader(list).Vector("v"); err != nil {
			b.Fatal(err)
		}
	}
}
