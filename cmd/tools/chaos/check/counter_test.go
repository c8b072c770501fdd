package check_test

import (
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

func TestCounter(t *testing.T) {
	const unknown, refused = -1, -2
	for name, tt := range map[string]struct {
		returned []int
		final    int
		valid    bool
	}{
		"unknown and applied":     {[]int{1, unknown, refused, 3, unknown}, 4, true},
		"unknown and not applied": {[]int{1, unknown, 2, unknown}, 2, true},
		"repeated value":          {[]int{1, 1, unknown}, 2, false},
		"decreasing value":        {[]int{unknown, 2, 1, unknown}, 2, false},
		"last increment lost":     {[]int{unknown, 2}, 1, false},
		"refused and applied":     {[]int{1, refused}, 2, false},
	} {
		var c check.Counter
		for _, value := range tt.returned {
			c.Increment(func() (int, check.Outcome) {
				return value, map[int]check.Outcome{0: check.Done, unknown: check.Unknown, refused: check.Refused}[min(value, 0)]
			})
		}
		if err := c.Check(map[string]int{"amber": tt.final}); (err == nil) != tt.valid {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
