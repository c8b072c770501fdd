//go:build !amd64 || purego

package distance

import "unsafe"

func productsVector(_, _ []float32, _ *[3]partialSums) int { return 0 }

func squaresVector(_, _ []float32, _ *partialSums) int { return 0 }

func dotsVector(_ []int16, _ []int8, _ []int32) bool { return false }

func lookupsVector(_, _ []uint8, _ []uint16) bool { return false }

func prefetch(_ unsafe.Pointer, _ uintptr) {}
