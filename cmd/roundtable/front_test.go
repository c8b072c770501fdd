package main

import (
	"maps"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestFrontBalancesOverTheRegionsInService(t *testing.T) {
	f := must.Get(newFront("127.0.0.1:0"))
	defer f.close()
	regionOf := map[*backend]int{}
	for r := range demoRegions {
		for n := range demoNodes {
			b := f.backend()
			regionOf[b] = r
			f.admit(place{r, n}, b)
		}
	}
	expect := func(when string, want map[int]int) {
		got := map[int]int{}
		for range 18 {
			got[regionOf[f.turn()[0]]]++
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s: connections by region are %v, want %v", when, got, want)
		}
	}
	f.avoid(demoRegions[0], true)
	expect("cut off", map[int]int{1: 9, 2: 9})
	f.avoid(demoRegions[0], false)
	expect("healed", map[int]int{0: 6, 1: 6, 2: 6})
	for n := range demoNodes {
		f.dismiss(place{0, n})
	}
	expect("stopped", map[int]int{1: 9, 2: 9})
}
