package vector

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/vector/ann"
)

// backfill takes up to limit steps in place of a started service, and counts those that write entries.
func (r *rig) backfill(limit int) (steps, writing int) {
	x := r.index()
	index, err := ann.Open(r.engine, x.id.key(dataSection), ann.Config{Dimensions: definition.Dimensions, Metric: metrics[definition.Distance]}, r.cache)
	clustertest.Must(r, err)
	for ; steps < limit; steps++ {
		w := worker{derived: x, index: index}
		step, _ := w.nextPass()
		if step == nil {
			break
		}
		clustertest.Must(r, w.advance(step))
		clustertest.Must(r, w.save())
		if w.untuned {
			writing++
		}
	}
	clustertest.Must(r, index.Close())
	return steps, writing
}

func TestBackfillIndexesNoItemTwice(t *testing.T) {
	// After lost changes, the finished part has to be read again.
	for lostChanges, wantSteps := range map[bool]int{false: 1, true: 3} {
		withRig(t, func(r *rig) {
			const items = 3*stepItems - 1
			r.create(2, "", "", false)
			r.write(2, "a", 0, items, 0)
			r.configure(2, 1, definition)
			r.reopen()
			r.backfill(2)
			if lostChanges {
				r.write(2, "a", items-1, items, 1)
			}
			r.reopen()
			if steps, writing := r.backfill(10); steps != wantSteps || writing != 1 {
				r.Errorf("lost changes %t: %d steps followed the restart, and %d wrote entries", lostChanges, steps, writing)
			}
			r.Start()
			r.matchesItems(items)
		})
	}
}
