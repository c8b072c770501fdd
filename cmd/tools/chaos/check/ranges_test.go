package check_test

import (
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

func TestRanges(t *testing.T) {
	for name, test := range map[string]struct {
		ranges            []check.Range
		disjoint, covered bool
	}{
		"one":              {[]check.Range{{}}, true, true},
		"halves":           {[]check.Range{{Lo: "m"}, {Hi: "m"}}, true, true},
		"none":             {nil, true, false},
		"no start":         {[]check.Range{{Lo: "m"}}, true, false},
		"no end":           {[]check.Range{{Hi: "m"}}, true, false},
		"gap":              {[]check.Range{{Hi: "l"}, {Lo: "m"}}, true, false},
		"overlap":          {[]check.Range{{Hi: "n"}, {Lo: "m"}}, false, false},
		"parent and child": {[]check.Range{{}, {Lo: "m"}}, false, false},
	} {
		if disjoint, covered := check.Disjoint(test.ranges), check.Covered(test.ranges); (disjoint == nil) != test.disjoint || (covered == nil) != test.covered {
			t.Errorf("%s: %v, %v", name, disjoint, covered)
		}
	}
}

func TestScanned(t *testing.T) {
	unchanged := []string{"a", "b"}
	if err := check.Scanned(unchanged, []string{"x", "b", "x", "a"}); err != nil {
		t.Error(err)
	}
	for _, returned := range [][]string{{"a"}, {"a", "b", "b"}} {
		if check.Scanned(unchanged, returned) == nil {
			t.Errorf("%v passes", returned)
		}
	}
}
