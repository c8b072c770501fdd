package expr

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/storage/item"
)

func TestHasSubstringAgreesWithStrings(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		piece := rapid.StringMatching("[ab]{0,3}")
		run := strings.Repeat("a"+piece.Draw(t, "period"), shortPattern+1)
		text := run + piece.Draw(t, "middle") + run + piece.Draw(t, "end")
		pattern := piece.Draw(t, "head") + run + piece.Draw(t, "tail")
		if got := new(Work).hasSubstring(text, pattern); got != strings.Contains(text, pattern) {
			t.Fatalf("got %v", got)
		}
	})
}

func TestContainsIsLinearOnPeriodicText(t *testing.T) {
	period := "ab" + strings.Repeat("c", 15)
	text, pattern := strings.Repeat(period, 24_000), strings.Repeat(period, 12_000)+"x"
	var s subject
	found := s.contains(item.String(text), item.String(pattern))
	if steps := int(s.work / searchWork); found || steps < len(text) || steps > 2*(len(text)+len(pattern)) {
		t.Errorf("found %v in %d counted steps", found, steps)
	}
}
