package maintenance

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

func TestAnotherLeaderResumesABackfill(t *testing.T) {
	const items = 3 * stepItems
	otherTTL := func(t *catalog.Table) { t.Expires = "other" }
	for name, test := range map[string]struct {
		start, meanwhile func(*catalog.Table)
		restarts         bool
	}{
		"index":             {start: addIndex},
		"TTL":               {start: otherTTL},
		"index, and stream": {start: addIndex, meanwhile: enableStream},
		"TTL, and index":    {start: otherTTL, meanwhile: addIndex, restarts: true},
		"index, and TTL":    {start: addIndex, meanwhile: otherTTL, restarts: true},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				r.fill(items, 0)
				r.change(test.start)
				r.until("the first step", func() bool { return r.tended.Load() > 0 })
				r.following.Store(true)
				r.restarts.Add(1)
				time.Sleep(5 * pollInterval)
				if got := r.BackfillRemaining(new(r.meta())); got != items-stepItems {
					t.Errorf("%d items remain after one step", got)
				}
				if test.meanwhile != nil {
					r.publish(test.meanwhile)
				}
				r.following.Store(false)
				r.until("the backfill", func() bool { return r.meta().Settings.Backfilled })
				if repeated := r.tended.Load() - items; repeated != map[bool]int64{true: stepItems}[test.restarts] {
					t.Errorf("%d items were repeated", repeated)
				}
				if x := r.table().Index("x"); x != nil {
					if page, err := r.partition.Scan(machine.PageRequest{Index: x.ID, CountOnly: true}); err != nil || page.Count != items {
						t.Errorf("%d of %d items are indexed: %v", page.Count, items, err)
					}
				}
			})
		})
	}
}

func TestFastBackfillStoresMostOfItsProgress(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		const items = 12 * stepItems
		r.fill(items, 0)
		r.change(addIndex)
		r.until("most steps", func() bool { return r.tended.Load() >= 8*stepItems })
		r.following.Store(true)
		time.Sleep(pollInterval)
		if s, done := r.meta().Settings, r.tended.Load(); s.Backfilled || int64(s.Backfill.Items) < done*3/4 {
			t.Errorf("the position has %d of %d items; the backfill is complete: %t", s.Backfill.Items, done, s.Backfilled)
		}
	})
}

func TestPositionAppliesOnlyToItsEpoch(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.following.Store(true)
		r.fill(1, 0)
		for _, step := range []struct {
			epoch      uint64
			next, want string
		}{{2, "a", ""}, {2, "c", "c"}, {2, "b", "c"}, {2, "", "c"}, {1, "d", "c"}, {3, "d", "c"}, {5, "d", ""}} {
			r.apply(&command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: step.epoch, Backfill: command.BackfillPosition{Next: step.next}}})
			if got := r.meta().Settings.Backfill.Next; got != step.want {
				t.Errorf("%+v: the position is %q", step, got)
			}
		}
	})
}
