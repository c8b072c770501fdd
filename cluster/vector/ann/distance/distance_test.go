package distance

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func testLengths() []int {
	lengths := []int{383, 384, 385, 1000, 1536, 4095, 4096}
	for n := range 131 {
		lengths = append(lengths, n)
	}
	return lengths
}

func TestFloatKernelsEqualPortable(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for _, scale := range []float64{1, math.MaxFloat32, 1e-43} {
		values := make([]float32, 2*4096+32)
		for i := range values {
			values[i] = float32((2*r.Float64() - 1) * scale)
		}
		for _, n := range testLengths() {
			for shift := range 64 {
				a, b := values[shift%8:][:n], values[4096+8+shift/8:][:n]
				var products [3]partialSums
				var squares partialSums
				productsPortable(a, b, &products)
				squaresPortable(a, b, &squares)
				ab, aa, bb := Products(a, b)
				got := [4]float64{ab, aa, bb, SquaredEuclidean(a, b)}
				want := [4]float64{products[0].total(), products[1].total(), products[2].total(), squares.total()}
				if got != want || math.IsInf(got[3], 0) {
					t.Fatalf("scale %g, length %d, shift %d: got %v, want %v", scale, n, shift, got, want)
				}
			}
		}
	}
}

func TestKnownValues(t *testing.T) {
	a, b := []float32{1, 2, 3, 4, 5, 6, 7, 8, 9}, []float32{9, 8, 7, 6, 5, 4, 3, 2, -1}
	if ab, aa, bb := Products(a, b); ab != 147 || aa != 285 || bb != 285 {
		t.Errorf("Products = %v, %v, %v", ab, aa, bb)
	}
	if got := SquaredEuclidean(a, b); got != 276 {
		t.Errorf("SquaredEuclidean = %v", got)
	}
}

func TestDotsEqualPortable(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 2))
	queries, codes := make([]int16, 4096+16), make([]int8, 9*4096+32)
	for i := range queries {
		queries[i] = int16(r.Uint32())
	}
	for i := range codes {
		codes[i] = int8(r.Uint32())
	}
	for _, n := range testLengths() {
		for shift := range 32 {
			for rows := range 10 {
				query, matrix := queries[(shift+rows)%16:][:n], codes[shift:][:n*rows]
				// The extra element shows a write past the end.
				got, want := make([]int32, rows+1), make([]int32, rows+1)
				Dots(query, matrix, got[:rows])
				dotsPortable(query, matrix, want[:rows])
				if !slices.Equal(got, want) {
					t.Fatalf("length %d, shift %d: got %v, want %v", n, shift, got, want)
				}
			}
		}
	}
}

func TestMaxQueryDoesNotOverflow(t *testing.T) {
	for n := 1; n <= 4096; n++ {
		var out [1]int32
		Dots(slices.Repeat([]int16{int16(-MaxQuery(n))}, n), slices.Repeat([]int8{-128}, n), out[:])
		if want := int64(n) * 128 * int64(MaxQuery(n)); int64(out[0]) != want {
			t.Fatalf("length %d: got %d, want %d", n, out[0], want)
		}
	}
}

func TestLookupsEqualPortable(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 3))
	random := make([]uint8, 4*BlockRows*512+32)
	for i := range random {
		random[i] = uint8(r.Uint32())
	}
	for columns := 1; columns <= 512; columns++ {
		for blocks := range 4 {
			tables, bits := random[r.IntN(32):][:32*columns], random[32*512+r.IntN(32):][:blocks*BlockRows*columns]
			got, want := make([]uint16, blocks*BlockRows+1), make([]uint16, blocks*BlockRows+1)
			Lookups(tables, bits, got[:blocks*BlockRows])
			lookupsPortable(tables, bits, want[:blocks*BlockRows])
			if !slices.Equal(got, want) {
				t.Fatalf("%d columns: got %v, want %v", columns, got, want)
			}
		}
		var out [BlockRows]uint16
		Lookups(slices.Repeat([]uint8{uint8(MaxTableEntry(columns))}, 32*columns), random[:BlockRows*columns], out[:])
		if want := 2 * columns * MaxTableEntry(columns); int(out[0]) != want {
			t.Fatalf("%d columns: the greatest sum is %d, want %d", columns, out[0], want)
		}
	}
}

func BenchmarkDots(b *testing.B) {
	query, codes, out := make([]int16, 384), make([]int8, 384*100), make([]int32, 100)
	for name, dots := range map[string]func([]int16, []int8, []int32){"best": Dots, "portable": dotsPortable} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(codes)))
			for b.Loop() {
				dots(query, codes, out)
			}
		})
	}
}
