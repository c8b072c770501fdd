package vector

import (
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/vector/ann"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/keyspace"
)

func TestIndexThatLosesKeysIsRebuilt(t *testing.T) {
	withRig(t, func(r *rig) {
		r.Start()
		r.create(2, "", "", true)
		r.write(2, "a", 0, 200, 0)
		r.matchesItems(200)
		x := r.index()
		loss := keyspace.Loss{Ranges: []engine.KeyRange{{First: x.id.key(dataSection), Last: []byte{0xff}}}}
		clustertest.Must(r, r.Lose(loss, func() error {
			r.write(2, "b", 0, 10, 0)
			time.Sleep(time.Second)
			if _, err := r.engine.Get(x.id.key(progressSection)); !errors.Is(err, engine.ErrNotFound) {
				r.Errorf("a restart would trust the index: %v", err)
			}
			return ann.Destroy(r.Context(), r.engine, x.id.key(dataSection))
		}))
		time.Sleep(5 * time.Second)
		r.matchesItems(210)
	})
}
