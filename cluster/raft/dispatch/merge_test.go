package dispatch

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestStoredStateKeepsItsMergeMetadata(t *testing.T) {
	v := hlc.Version{Time: 5, Region: "eu"}
	// A nil vector means that the state has seen everything, and an empty one nothing.
	for _, want := range []layout.Record{
		{Exists: true, Version: v, Size: 4, Item: []byte("item"), Metadata: []byte("metadata"), Saw: []byte("vector")},
		{Exists: true, Version: v, Size: 4, Item: []byte("item"), Metadata: []byte("metadata"), Saw: []byte{}},
		{Tombstone: true, Version: v, Metadata: []byte("metadata")},
	} {
		b := appendStored(nil, want)
		r := codec.Reader{Rest: b}
		got := readStored(&r)
		if diff := cmp.Diff(want, got); diff != "" || r.End(message) != nil {
			t.Errorf("%v (-want +got):\n%s", r.End(message), diff)
		}
		for n := range b {
			r := codec.Reader{Rest: b[:n]}
			if readStored(&r); !r.Failed() {
				t.Errorf("%d of %d bytes are accepted", n, len(b))
			}
		}
	}
}

func TestStoredStateWithoutMetadataKeepsItsEncoding(t *testing.T) {
	s := layout.Record{Exists: true, Version: hlc.Version{Time: 5, Region: "eu"}, Size: 1, Item: []byte("i"), Saw: []byte("vector")}
	want := []byte{flagExists, 0, 0, 0, 0, 0, 0, 0, 5, 2, 'e', 'u', 1, 1, 'i'}
	if got := appendStored(nil, s); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

// Earlier releases stop reading before the names.
func TestAttributeNamesExtendTheConflictReply(t *testing.T) {
	for _, equal := range []bool{false, true} {
		released := Conflicts{Next: 4, Conflicts: []journal.Conflict{{Seq: 1, Key: []byte("k")}, {Seq: 2, Key: []byte("l"), Equal: equal}, {Seq: 3, Key: []byte("m")}}}
		want := Conflicts{Next: 4, Conflicts: slices.Clone(released.Conflicts)}
		want.Conflicts[0].Attributes, want.Conflicts[2].Attributes = []string{"name", "größe"}, []string{"n"}
		b := appendConflicts(nil, want)
		got, err := decodeConflicts(b)
		if diff := cmp.Diff(want, got); diff != "" || err != nil || !bytes.HasPrefix(b, appendConflicts(nil, released)) {
			t.Errorf("%x: %v (-want +got):\n%s", b, err, diff)
		}
		if _, err := decodeConflicts(b[:len(b)-1]); err == nil {
			t.Error("a truncated name is accepted")
		}
	}
}
