package dispatch

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/journal"
)

func TestConflictsRoundTrip(t *testing.T) {
	lost, won := hlc.Version{Time: 5, Region: "eu"}, hlc.Version{Time: 6, Region: "us"}
	want := Conflicts{Next: 9, Conflicts: []journal.Conflict{
		{Seq: 7, Millis: 70, Key: []byte("k"), Lost: lost, Won: won, Item: []byte("item")},
		{Seq: 8, Millis: 80, Key: []byte("l"), Lost: lost, Won: won},
	}}
	b := appendConflicts(nil, want)
	got, err := decodeConflicts(b)
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	for n := range b {
		if _, err := decodeConflicts(b[:n]); err == nil {
			t.Errorf("%d of %d bytes are read as a whole", n, len(b))
		}
	}
}

// Earlier releases stop reading after the conflicts, and send nothing after them.
func TestConflictDetailsExtendTheReleasedReply(t *testing.T) {
	released := Conflicts{Next: 3, Conflicts: []journal.Conflict{{Seq: 1, Key: []byte("k")}, {Seq: 2, Key: []byte("l")}}}
	for _, dropped := range []journal.Dropped{{}, {Exact: true}, {Count: 300}} {
		want := Conflicts{Next: 3, Conflicts: slices.Clone(released.Conflicts), Dropped: dropped}
		want.Conflicts[1].Equal = true
		b := appendConflicts(nil, want)
		got, err := decodeConflicts(b)
		if diff := cmp.Diff(want, got); diff != "" || err != nil || !bytes.HasPrefix(b, appendConflicts(nil, released)) {
			t.Errorf("%x: %v (-want +got):\n%s", b, err, diff)
		}
	}
}
