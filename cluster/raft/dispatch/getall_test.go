package dispatch

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestAllStoredTravelWhole(t *testing.T) {
	want := []layout.Record{
		{},
		{Exists: true, Size: 5, Item: []byte("item"), Version: hlc.Version{Time: 9, Region: "eu"},
			Lock: &layout.Lock{Key: []byte("k"), ID: command.TxnID{1, 15: 2}, Primary: command.ItemRef{Table: "t", Key: []byte("a")}}},
		{Tombstone: true, Version: hlc.Version{Time: 10, Region: "us"}},
	}
	b := appendAllStored(nil, want)
	got, err := decodeAllStored(b)
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	if _, err := decodeAllStored(b[:len(b)-1]); err == nil {
		t.Error("a part is read as a whole")
	}
}
