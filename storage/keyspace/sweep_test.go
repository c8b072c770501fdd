package keyspace

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestSweepKeepsOtherGroupsOfAKeyspace(t *testing.T) {
	e := memory(t)
	reg := openRegistry(t, e)
	peer, err := reg.Create(1, layout.Meta{Group: 7, Hi: []byte("m")})
	check(t, err)
	ks := peer.Keyspace
	var b engine.Batch
	layout.InitMeta(&b, ks, layout.Meta{Group: 8, Lo: []byte("m")})
	putPeer(&b, Peer{Group: 8, Number: 1, Keyspace: ks})
	left, right := []byte("a"), []byte("m")
	for _, key := range [][]byte{left, right} {
		b.Put(layout.ItemKey(ks, key))
		b.Put(layout.TTLKey(ks, 1, key))
	}
	check(t, e.Commit(&b))
	check(t, openRegistry(t, e).Destroy(7, 1))
	reg = openRegistry(t, e)
	sweep(t, reg)
	want := [][]byte{layout.ItemKey(ks, right), layout.MetaKey(ks, 8), layout.TTLKey(ks, 1, right)}
	if diff := cmp.Diff(want, dump(t, e, ks)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if got := reg.garbageOf(Peer{Group: 8, Keyspace: ks}); got != (garbage{keyspace: ks}) {
		t.Errorf("the last group leaves %+v, want the whole keyspace", got)
	}
}
