package router

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// inflated reports the items of its next reads as large.
type inflated struct {
	*region
	reads atomic.Int32
}

func (f *inflated) GetAll(ctx context.Context, t dispatch.Target, keys [][]byte) ([]layout.Record, error) {
	found, err := f.region.GetAll(ctx, t, keys)
	if f.reads.Add(-1) >= 0 {
		found[0].Size = 3 << 20
	}
	return found, err
}

func TestSizeLimitAppliesOnlyToASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBank(t)
		defer b.close()
		r, large := b.router(nil), &inflated{region: b.region}
		r.dispatcher = large
		large.reads.Store(3)
		if _, err := b.balances(r); err != nil {
			t.Errorf("too large in the first round only: %v", err)
		}
		large.reads.Store(1000)
		if _, err := b.balances(r); storage.KindOf(err) != storage.Validation {
			t.Errorf("too large in every round: %v", err)
		}
		if _, err := r.replayResult(t.Context(), b.move(0, 5, 1)); err != nil {
			t.Errorf("replay of a transaction whose items have grown: %v", err)
		}
	})
}
