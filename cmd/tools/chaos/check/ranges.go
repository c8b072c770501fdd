package check

import (
	"fmt"
	"slices"
	"strings"
)

// The promises about partitions that split.
const (
	RangesCover  = "ranges cover the key space exactly once"
	ScanComplete = "a scan misses and repeats nothing"
)

// Range is the keys from Lo on and before Hi. An empty Hi is no bound.
type Range struct{ Lo, Hi string }

func sortedRanges(ranges []Range) []Range {
	return slices.SortedFunc(slices.Values(ranges), func(a, b Range) int { return strings.Compare(a.Lo, b.Lo) })
}

// Disjoint checks that no key is in two of the ranges.
func Disjoint(ranges []Range) error {
	ranges = sortedRanges(ranges)
	for i := 1; i < len(ranges); i++ {
		if before := ranges[i-1]; before.Hi == "" || before.Hi > ranges[i].Lo {
			return &Violation{Promise: RangesCover, Detail: fmt.Sprintf("%x overlaps %x", before, ranges[i])}
		}
	}
	return nil
}

// Covered checks that every key is in exactly one of the ranges.
func Covered(ranges []Range) error {
	if err := Disjoint(ranges); err != nil {
		return err
	}
	next := ""
	for _, r := range sortedRanges(ranges) {
		if r.Lo != next {
			break
		}
		if next = r.Hi; next == "" {
			return nil
		}
	}
	return &Violation{Promise: RangesCover, Detail: fmt.Sprintf("no range has the key %x", next)}
}

// Scanned checks that a scan has returned each item that was unchanged throughout it exactly once.
// Other items may move within an index, so they may be returned any number of times.
func Scanned(unchanged, returned []string) error {
	times := map[string]int{}
	for _, name := range returned {
		times[name]++
	}
	for _, name := range unchanged {
		if times[name] != 1 {
			return &Violation{Promise: ScanComplete, Detail: fmt.Sprintf("item %q was returned %d times", name, times[name])}
		}
	}
	return nil
}
