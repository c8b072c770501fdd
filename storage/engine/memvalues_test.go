package engine

import (
	"fmt"
	"strings"
	"testing"
)

// An in-memory store flushes values of every size, keeps them for open views, and
// frees them afterwards.
func TestLargeValuesInMemory(t *testing.T) {
	e := open(t, Options{InMemory: true, MemoryBudget: minBudget})
	largest := strings.Repeat("f", MaxValueSize)
	// Each commit fills a delta, so the third waits for the flush of the first.
	flush := func() {
		for range 4 {
			commit(t, e, "filler", largest)
		}
	}
	sizes := []int{largeInMemory - 1, largeInMemory, 1 << 20, MaxValueSize}
	for _, size := range sizes {
		commit(t, e, fmt.Sprint(size), largest[:size])
	}
	flush()
	view := e.View()
	for _, size := range sizes {
		commit(t, e, fmt.Sprint(size), "small")
	}
	flush()
	for _, size := range sizes {
		if got, err := view.Get(fmt.Append(nil, size)); err != nil || string(got) != largest[:size] {
			t.Errorf("got %d of %d bytes, %v", len(got), size, err)
		}
	}
	view.Close()
	flush()
	kept := 0
	for range e.memValues.values.Range {
		kept++
	}
	if kept > 3 { // the filler, and versions of it from flushes in progress
		t.Errorf("%d large values are kept", kept)
	}
}
