package dispatch

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/journal"
)

func TestClashesTravelWhole(t *testing.T) {
	lost, won := hlc.Version{Time: 5, Region: "eu"}, hlc.Version{Time: 6, Region: "us"}
	want := Clashes{Next: 9, Clashes: []journal.Conflict{
		{Seq: 7, Millis: 70, Key: []byte("k"), Lost: lost, Won: won, Item: []byte("item")},
		{Seq: 8, Millis: 80, Key: []byte("l"), Lost: lost, Won: won},
	}}
	b := appendClashes(nil, want)
	got, err := decodeClashes(b)
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	for n := range b {
		if _, err := decodeClashes(b[:n]); err == nil {
			t.Errorf("%d of %d bytes are read as a whole", n, len(b))
		}
	}
}

// Earlier releases stop reading after the conflicts, and send nothing after them.
func TestConflictDetailsExtendTheReleasedReply(t *testing.T) {
	released := Clashes{Next: 3, Clashes: []journal.Conflict{{Seq: 1, Key: []byte("k")}, {Seq: 2, Key: []byte("l")}}}
	for _, dropped := range []journal.Dropped{{}, {Exact: true}, {Count: 300}} {
		want := Clashes{Next: 3, Clashes: slices.Clone(released.Clashes), Dropped: dropped}
		want.Clashes[1].Equal = true
		b := appendClashes(nil, want)
		got, err := decodeClashes(b)
		if diff := cmp.Diff(want, got); diff != "" || err != nil || !bytes.HasPrefix(b, appendClashes(nil, released)) {
			t.Errorf("%x: %v (-want +got):\n%s", b, err, diff)
		}
	}
}
