package keyspace

import (
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestLossAffectsOwners(t *testing.T) {
	left, right := &layout.Meta{Group: 8, Hi: []byte("m")}, &layout.Meta{Group: 9, Lo: []byte("m")}
	item := func(key string) []byte { return layout.ItemKey(2, []byte(key)) }
	for name, tt := range map[string]struct {
		first, last []byte
		before      layout.Keyspace
		left, right bool
	}{
		"items of one":     {item("a"), item("l"), 3, true, false},
		"the boundary":     {item("m"), item("m"), 3, false, true},
		"index entries":    {layout.IndexKey(2, 1, nil), layout.IndexKey(2, 2, nil), 3, true, true},
		"parent's changes": {layout.ChangeKey(2, 7, 1), layout.ChangeKey(2, 7, 9), 3, false, false},
		"parent's Meta":    {layout.MetaKey(2, 7), layout.MetaKey(2, 7), 3, true, true},
		"spanned keyspace": {layout.MetaKey(1, 1), []byte{0xff}, 3, true, true},
		"later keyspace":   {layout.MetaKey(1, 1), []byte{0xff}, 2, false, false},
	} {
		l := Loss{Ranges: []engine.KeyRange{{First: tt.first, Last: tt.last}}, Before: tt.before}
		if a, b := l.Affects(2, left), l.Affects(2, right); a != tt.left || b != tt.right {
			t.Errorf("%s: affects the left child: %v, the right: %v", name, a, b)
		}
	}
}

func TestRegistryOutlastsALoss(t *testing.T) {
	e := memory(t)
	r := openRegistry(t, e)
	gone, err := r.Create(1, layout.Meta{Group: 6})
	check(t, err)
	live, err := r.Create(1, layout.Meta{Group: 7})
	check(t, err)
	check(t, r.Destroy(6, 1))
	sweep(t, r)
	header, chunks := sampleSnapshot(t)
	installer, err := r.Resume(7, 1, header)
	check(t, err)
	check(t, installer.Add(chunks[0]))
	l := Loss{Ranges: []engine.KeyRange{{Last: []byte{0xff}}}, Before: r.NextKeyspace()}
	if active := r.DiscardAffected(l); !slices.Equal(active, []uint64{7}) {
		t.Errorf("the active installations are %v", active)
	}
	installer.Suspend()
	if active := r.DiscardAffected(l); len(active) > 0 {
		t.Errorf("the active installations are %v", active)
	}

	// All records are missing, and deleted keys are back.
	var lost, back engine.Batch
	for _, key := range dump(t, e, 0) {
		lost.Delete(key)
	}
	putPeer(&back, gone)
	back.Put(garbage{keyspace: live.Keyspace}.key())
	back.Put(layout.ItemKey(gone.Keyspace, []byte("k")))
	check(t, e.Commit(&lost))
	check(t, e.Commit(&back))
	check(t, r.PrepareLoss(l))

	r = openRegistry(t, e)
	sweep(t, r)
	if !slices.Equal(r.Peers(), []Peer{live}) || !r.Destroyed(6, 1) || r.NextKeyspace() != l.Before {
		t.Errorf("the peers are %v, and the next keyspace is %d", r.Peers(), r.NextKeyspace())
	}
	for ks := layout.Keyspace(1); ks < l.Before; ks++ {
		if keys := dump(t, e, ks); (len(keys) > 0) != (ks == live.Keyspace) {
			t.Errorf("keyspace %d has %d keys", ks, len(keys))
		}
	}
}
