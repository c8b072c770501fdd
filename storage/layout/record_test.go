package layout

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

func TestItemRecordRefuses(t *testing.T) {
	v := hlc.Version{Time: hlc.FromMillis(5), Region: "us"}
	tombstone := AppendRecord(nil, &Record{Tombstone: true, Version: v})
	made := AppendRecord(nil, &Record{Tombstone: true, Version: v, TombstoneMillis: 300})
	for b, want := range map[string]int64{string(tombstone): 0, string(made): 300} {
		if s, err := DecodeRecord([]byte(b), "eu"); err != nil || !s.Tombstone || s.Version != v || s.TombstoneMillis != want {
			t.Fatalf("%+v, %v", s, err)
		}
	}
	for name, b := range map[string][]byte{
		"nothing": nil, "format": {3, 0}, "flags": {1, 2}, "flags of the second format": {2, 16},
		"cut": tombstone[:5], "cut time": made[:len(made)-1], "rest": append(tombstone, 0),
	} {
		if s, err := DecodeRecord(b, "eu"); storage.KindOf(err) != storage.Corrupt {
			t.Errorf("%s: %+v, %v", name, s, err)
		}
	}
}
