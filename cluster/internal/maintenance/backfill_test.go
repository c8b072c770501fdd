package maintenance

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Without stored positions, only the same peer can resume.
func TestBackfillAfterALossOfLeadership(t *testing.T) {
	const items = 3 * stepItems
	for name, test := range map[string]struct {
		meanwhile func(*rig)
		restarts  bool
	}{
		"nothing changes": {meanwhile: func(*rig) {}},
		"a stream":        {meanwhile: func(r *rig) { r.publish(enableStream) }},
		"a snapshot":      {meanwhile: func(r *rig) { r.restarts.Add(1) }, restarts: true},
		"another index of the same name": {meanwhile: func(r *rig) {
			r.publish(func(t *catalog.Table) { t.Indexes = nil })
			r.publish(addIndex)
		}, restarts: true},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, command.LevelBackfillPositions-1, func(t *testing.T, r *rig) {
				r.fill(items, 0)
				r.change(addIndex)
				r.until("the first step", func() bool { return r.tended.Load() > 0 })
				r.following.Store(true)
				time.Sleep(5 * pollInterval)
				before := r.tended.Load()
				if before != stepItems {
					t.Fatalf("%d items were backfilled in the first term, want one step", before)
				}
				test.meanwhile(r)
				r.following.Store(false)
				r.until("the backfill", func() bool { return r.meta().Settings.Noted })
				want := int64(items)
				if test.restarts {
					want += before
				}
				if got := r.tended.Load(); got != want {
					t.Errorf("%d items were backfilled, want %d", got, want)
				}
			})
		})
	}
}

func TestFollowerForgetsAFinishedBackfill(t *testing.T) {
	withRig(t, command.NewestLevel, func(t *testing.T, r *rig) {
		r.fill(10, 0)
		r.change(addIndex)
		r.until("the backfill", func() bool { return r.meta().Settings.Noted })
		r.following.Store(true)
		r.until("the worker's removal", func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return len(r.mu.workers) == 0
		})
	})
}
