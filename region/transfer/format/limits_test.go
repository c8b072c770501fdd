package format

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// A quadratic search for the repeated member would take an hour, and could not be interrupted.
func TestHugeSetsAreRefusedCheaply(t *testing.T) {
	var distinct strings.Builder
	for i := range 300_000 {
		fmt.Fprintf(&distinct, `"%05x",`, i)
	}
	for _, c := range []fileCase{
		{`{"Item":{"s":{"SS":[` + distinct.String() + `"00000"]}}}`, `Input collection ["00000", "00001"`},
		{`{"Item":{"s":{"SS":[` + strings.Repeat(`"",`, 500_000) + `""]}}}`, `Input collection ["", ""`},
		{`{"Item":{"s":{"NS":[` + strings.Repeat(`"1",`, 500_000) + `"1"]}}}`, "contains duplicates"},
		{`{Item:{s:$dynamodb_SS::[` + strings.Repeat(`"",`, 500_000) + `""]}}`, "Item size has exceeded"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		items, skipped, err := readAll(strings.NewReader(c.file), Options{})
		runtime.ReadMemStats(&after)
		if err != nil || len(items) > 0 || len(skipped) != 1 || !strings.Contains(skipped[0].Error(), c.want) {
			t.Errorf("%.30s: %d items, skipped %v, error %v", c.file, len(items), skipped, err)
		}
		// This counts garbage too. As item.Values, the members took over 300 MiB.
		if allocated := (after.TotalAlloc - before.TotalAlloc) >> 20; allocated > 100 {
			t.Errorf("%.30s: %d MiB were allocated", c.file, allocated)
		}
	}
}

func TestSmallestBudgetFitsListOfEmptyStrings(t *testing.T) {
	file := `{"Item":{"l":{"L":[` + strings.Repeat(`{"S":""},`, 409_000) + `{"S":""}]}}}`
	items, skipped, err := readAll(strings.NewReader(file), Options{MemoryBytes: 1})
	if len(items) != 1 || err != nil {
		t.Errorf("%d items, skipped %v, error %v", len(items), skipped, err)
	}
}

// Each set counts as one byte, so no item without numbers has a longer text. The spaces are those of Python's json.dumps.
func TestSmallestBudgetFitsListOfTinySets(t *testing.T) {
	list := func(element string) string { return "[" + strings.Repeat(element+", ", 409_595) + element + "]" }
	for _, file := range []string{`{"Item": {"l": {"L": ` + list(`{"SS": [""]}`) + `}}}`, `{Item:{l:` + list(`$dynamodb_SS::[""]`) + `}}`} {
		if items, skipped, err := readAll(strings.NewReader(file), Options{MemoryBytes: 1}); len(items) != 1 || err != nil {
			t.Errorf("%.30s: %d items, skipped %v, error %v", file, len(items), skipped, err)
		}
	}
}
