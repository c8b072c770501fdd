package dispatch

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage/machine"
)

func TestComparedTravelsWhole(t *testing.T) {
	want := machine.Compared{
		Items: 3, Entries: 900, Next: []byte("next"),
		Missing: [][]byte{[]byte("a"), []byte("b")}, Stale: [][]byte{[]byte("c")}, LeftOver: [][]byte{[]byte("d")},
	}
	b := appendCompared(nil, want)
	got, err := decodeCompared(b)
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	for n := range b {
		if _, err := decodeCompared(b[:n]); err == nil {
			t.Errorf("%d of %d bytes are read as a whole", n, len(b))
		}
	}
}
