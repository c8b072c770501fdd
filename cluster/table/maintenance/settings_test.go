package maintenance

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

func enableMerge(t *catalog.Table) { t.Merge.Enabled = true }

func TestApplySettingsAheadOfTheWorkerTouchesNoItem(t *testing.T) {
	for name, prepare := range map[string]func(*rig){
		"first settings": func(*rig) {},
		"new leader": func(r *rig) {
			r.change(enableStream)
			r.staysIdle()
			r.mu.Lock()
			defer r.mu.Unlock()
			clear(r.mu.workers)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				r.fill(10, 0)
				prepare(r)
				time.Sleep(2 * pollInterval)
				next := *r.table()
				next.Epoch++
				enableMerge(&next)
				if err := r.ApplySettings(t.Context(), &next); err != nil {
					t.Fatal(err)
				}
				r.change(enableMerge)
				r.staysIdle()
				if s := r.meta().Settings; r.tended.Load() != 0 || !s.Backfilled || !s.MergeAttributes {
					t.Errorf("%d items were backfilled for %+v", r.tended.Load(), s)
				}
			})
		})
	}
}
