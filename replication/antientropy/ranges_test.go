package antientropy

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

func TestCursorSurvivesASplit(t *testing.T) {
	table := &catalog.Table{
		Partitions: []*catalog.Partition{{Group: 2, Hi: []byte("h")}, {Group: 4, Lo: []byte("h"), Hi: []byte("p")}, {Group: 5, Lo: []byte("p")}},
		Retired:    []*catalog.Partition{{Group: 3, Lo: []byte("h")}},
	}
	for cursor, want := range map[string]string{
		"":      "",
		"\x03":  "h", // from an earlier release
		"\x03q": "q",
		"\x09q": "q", // from a node with a newer catalog
	} {
		if got, err := parseCursor(table, []byte(cursor)); err != nil || string(got) != want {
			t.Errorf("cursor %q resumes at %q (%v), want %q", cursor, got, err, want)
		}
	}
	for _, cursor := range []string{"\x09", "\xff"} {
		if _, err := parseCursor(table, []byte(cursor)); err == nil {
			t.Errorf("cursor %q was accepted", cursor)
		}
	}
}
