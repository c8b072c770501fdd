// Package distance has the inner loops of vector search. They use AVX2 and FMA on amd64 processors
// that have both, and portable Go elsewhere. The two give identical results, so a score does not
// depend on the node that computed it.
package distance

import "unsafe"

// lanes is the number of partial sums. Both implementations add in the same order.
const lanes = 8

type partialSums [lanes]float64

func (s *partialSums) total() float64 {
	return ((s[0] + s[1]) + (s[2] + s[3])) + ((s[4] + s[5]) + (s[6] + s[7]))
}

// Products returns a·b, a·a and b·b for vectors of the same length. It computes in float64, in which
// finite inputs can neither overflow nor underflow.
func Products(a, b []float32) (ab, aa, bb float64) {
	checkLengths(len(a), len(b))
	var sums [3]partialSums
	done := productsVector(a, b, &sums)
	productsPortable(a[done:], b[done:], &sums)
	return sums[0].total(), sums[1].total(), sums[2].total()
}

// SquaredEuclidean returns the squared distance between vectors of the same length.
func SquaredEuclidean(a, b []float32) float64 {
	checkLengths(len(a), len(b))
	var sums partialSums
	done := squaresVector(a, b, &sums)
	squaresPortable(a[done:], b[done:], &sums)
	return sums.total()
}

// MaxQuery is the greatest magnitude in a query of n elements for which Dots cannot overflow.
func MaxQuery(n int) int {
	return min(1<<15-1, (1<<31-1)/(128*n))
}

// Dots sets out[i] to the dot product of query and row i of codes, which holds len(out) rows of
// len(query) elements.
func Dots(query []int16, codes []int8, out []int32) {
	checkLengths(len(codes), len(query)*len(out))
	if !dotsVector(query, codes, out) {
		dotsPortable(query, codes, out)
	}
}

// BlockRows is the number of rows that Lookups processes together.
const BlockRows = 32

// MaxTableEntry is the greatest entry for which Lookups cannot overflow with so many columns.
func MaxTableEntry(columns int) int {
	return min(127, (1<<16-1)/(2*columns))
}

// Lookups sets out[i] to the sum of one table entry for each nibble in row i of bits. tables has 32
// entries per column of bytes: 16 for the low nibble, then 16 for the high one. bits holds blocks of
// BlockRows rows, each column by column. len(out) is a multiple of BlockRows.
func Lookups(tables, bits []uint8, out []uint16) {
	checkLengths(len(bits), len(tables)/32*len(out))
	checkLengths(len(out)%BlockRows, 0)
	if !lookupsVector(tables, bits, out) {
		lookupsPortable(tables, bits, out)
	}
}

// Prefetch asks the processor to load s into its cache, so that the waits for several slices overlap.
func Prefetch[T any](s []T) {
	if len(s) > 0 {
		prefetch(unsafe.Pointer(&s[0]), uintptr(len(s))*unsafe.Sizeof(s[0]))
	}
}

func checkLengths(a, b int) {
	if a != b {
		panic("distance: the lengths of the operands differ")
	}
}

func productsPortable(a, b []float32, sums *[3]partialSums) {
	for i := range a {
		// A product of two float32 is exact in float64, so fusing the addition changes nothing.
		x, y := float64(a[i]), float64(b[i])
		sums[0][i%lanes] += x * y
		sums[1][i%lanes] += x * x
		sums[2][i%lanes] += y * y
	}
}

func squaresPortable(a, b []float32, sums *partialSums) {
	for i := range a {
		d := float64(a[i]) - float64(b[i])
		sums[i%lanes] += float64(d * d) // The conversion forbids a fused multiply-add.
	}
}

func dotsPortable(query []int16, codes []int8, out []int32) {
	for r := range out {
		q, row := query, codes[r*len(query):][:len(query)]
		var even, odd int32
		for ; len(q) >= 4 && len(row) >= 4; q, row = q[4:], row[4:] {
			even += int32(q[0])*int32(row[0]) + int32(q[2])*int32(row[2])
			odd += int32(q[1])*int32(row[1]) + int32(q[3])*int32(row[3])
		}
		for i, v := range q {
			even += int32(v) * int32(row[i])
		}
		out[r] = even + odd
	}
}

func lookupsPortable(tables, bits []uint8, out []uint16) {
	clear(out)
	for ; len(out) > 0; out = out[BlockRows:] {
		sums := (*[BlockRows]uint16)(out)
		for rest := tables; len(rest) >= 32; rest, bits = rest[32:], bits[BlockRows:] {
			table := (*[32]uint8)(rest)
			for i, b := range (*[BlockRows]uint8)(bits) {
				sums[i] += uint16(table[b&15] + table[16+b>>4])
			}
		}
	}
}
