//go:build !purego

package distance

import (
	"unsafe"

	"golang.org/x/sys/cpu"
)

var hasAVX2 = cpu.X86.HasAVX2 && cpu.X86.HasFMA

// block is the number of codes that one instruction multiplies.
const block = 16

// productsVector sums a prefix of the vectors, and returns its length, a multiple of lanes.
func productsVector(a, b []float32, sums *[3]partialSums) int {
	n := len(a) &^ (lanes - 1)
	if !hasAVX2 || n == 0 {
		return 0
	}
	productsAVX2(&a[0], &b[0], n, sums)
	return n
}

// squaresVector sums a prefix of the vectors, and returns its length, a multiple of lanes.
func squaresVector(a, b []float32, sums *partialSums) int {
	n := len(a) &^ (lanes - 1)
	if !hasAVX2 || n == 0 {
		return 0
	}
	squaresAVX2(&a[0], &b[0], n, sums)
	return n
}

// dotsVector reports whether it has computed the products.
func dotsVector(query []int16, codes []int8, out []int32) bool {
	n := len(query)
	if !hasAVX2 || n < block || len(out) == 0 {
		return false
	}
	// The last block of a row overlaps the one before it. Zeros cancel what was already counted.
	var tail [block]int16
	copy(tail[block-n%block:], query[n-n%block:])
	dotsAVX2(&query[0], &tail, &codes[0], n, len(out), &out[0])
	return true
}

// lookupsVector reports whether it has computed the sums.
func lookupsVector(tables, bits []uint8, out []uint16) bool {
	if !hasAVX2 || len(bits) == 0 {
		return false
	}
	lookupsAVX2(&tables[0], &bits[0], len(tables)/32, len(out)/BlockRows, &out[0])
	return true
}

//go:noescape
func lookupsAVX2(tables, bits *uint8, columns, blocks int, out *uint16)

//go:noescape
func productsAVX2(a, b *float32, n int, sums *[3]partialSums)

//go:noescape
func squaresAVX2(a, b *float32, n int, sums *partialSums)

//go:noescape
func dotsAVX2(query *int16, tail *[block]int16, codes *int8, n, rows int, out *int32)

//go:noescape
func prefetch(start unsafe.Pointer, bytes uintptr)
