package dispatch

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

func TestDigestsTravelWhole(t *testing.T) {
	v := hlc.Version{Time: 5, Region: "eu"}
	want := machine.Digest{
		Items: 3, Head: 1 << 40, Sums: map[uint32]uint64{7: 1 << 63, 1 << 17: 1}, Next: []byte("next"),
		States: []layout.Record{{Key: []byte("k"), Version: v, Exists: true}, {Key: []byte("l"), Version: v, Tombstone: true}},
	}
	b := appendDigest(nil, want)
	got, err := decodeDigest(b)
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	for n := range b {
		if _, err := decodeDigest(b[:n]); err == nil {
			t.Errorf("%d of %d bytes are read as a whole", n, len(b))
		}
	}
}
