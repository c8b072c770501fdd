package migrate

import "testing"

func TestSampleOfLargeItemsIsThinned(t *testing.T) {
	for size, want := range map[uint64]int{1 << 10: 200, 400 << 10: 10} {
		s := writeSample{Spread: make([]string, spreadKeys), Writes: 1000, Bytes: 1000 * size}
		if got := len(s.keys()); got != want {
			t.Errorf("items of %d bytes: %d keys, want %d", size, got, want)
		}
	}
}
