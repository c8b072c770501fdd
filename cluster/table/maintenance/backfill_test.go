package maintenance

import (
	"testing"
)

func TestFollowerForgetsAFinishedBackfill(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.fill(10, 0)
		r.change(addIndex)
		r.until("the backfill", func() bool { return r.meta().Settings.Backfilled })
		r.following.Store(true)
		r.until("the worker's removal", func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return len(r.mu.workers) == 0
		})
	})
}
