package sim

import (
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

func TestMergeRaceCheckerNotices(t *testing.T) {
	type items = map[string]image
	deleted := func(outcome check.Outcome, stored items) error {
		var m mergeRaces
		m.deletions.add("a", outcome)
		return m.check(stored)
	}
	incremented := func(outcome check.Outcome, total string) error {
		var m mergeRaces
		m.increments.add("a", outcome)
		return m.check(items{"a": {attributeNumber: {N: total}}})
	}
	whole, partial := items{"a": {"home": {S: "amber"}}}, items{"a": {attributeNumber: {N: "0"}}}
	verdicts{
		"deleted":                  {deleted(check.Done, nil), ""},
		"unacknowledged deletion":  {deleted(check.Unknown, whole), ""},
		"the item is back":         {deleted(check.Done, whole), DeletionsLast},
		"only the update is left":  {deleted(check.Unknown, partial), DeletionsLast},
		"incremented":              {incremented(check.Done, "1"), ""},
		"unacknowledged increment": {incremented(check.Unknown, "0"), ""},
		"the counter is reset":     {incremented(check.Done, "0"), DefaultsResetNothing},
		"incremented twice":        {incremented(check.Unknown, "2"), DefaultsResetNothing},
		"refused increment":        {incremented(check.Refused, ""), ""},
		"refused, but incremented": {incremented(check.Refused, "1"), RefusalsMergeNothing},
		"refused deletion":         {deleted(check.Refused, whole), ""},
		"refused, but deleted":     {deleted(check.Refused, nil), RefusalsMergeNothing},
	}.expect(t)
}
