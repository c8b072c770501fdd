package sim_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim"
)

// untilStored is long enough for every item to be shipped, and for the cursors to be stored.
const untilStored = 15 * time.Second

// A region loses all its disks, and gets all its items back when it returns, including those that it wrote itself.
func TestRegionIsBootstrappedAgain(t *testing.T) {
	t.Parallel()
	const items = 2000
	holdsAll(t, 3*items, func(ctx context.Context, w *sim.World) error {
		if err := errors.Join(fill(ctx, w.Regions[0], 0, items), fill(ctx, w.Regions[1], items, 2*items)); err != nil {
			return err
		}
		time.Sleep(untilStored)
		if err := w.Regions[1].Rebootstrap(ctx); err != nil {
			return err
		}
		return fill(ctx, w.Regions[2], 2*items, 3*items) // during its backfill
	})
}

// All disks of a region are rolled back to the same time. It gets back the items that it lost, including those that
// it wrote itself.
func TestRegionIsRolledBack(t *testing.T) {
	t.Parallel()
	const items = 1000
	holdsAll(t, 4*items, func(ctx context.Context, w *sim.World) error {
		if err := errors.Join(fill(ctx, w.Regions[0], 0, items), w.Regions[1].Copy()); err != nil {
			return err
		}
		if err := errors.Join(fill(ctx, w.Regions[0], items, 2*items), fill(ctx, w.Regions[1], 2*items, 3*items)); err != nil {
			return err
		}
		time.Sleep(untilStored)
		if err := w.Regions[1].RollBack(ctx); err != nil {
			return err
		}
		return fill(ctx, w.Regions[2], 3*items, 4*items)
	})
}

// holdsAll runs a scenario, after which every region must hold the given number of items.
func holdsAll(t *testing.T, items int, story func(context.Context, *sim.World) error) {
	t.Helper()
	plan := calm(time.Second)
	plan.Clients, plan.Diarists = 0, 0
	rec := run(t, plan, sim.Twist{Story: story})
	if err := errors.Join(rec.Err, rec.Peers, rec.Converged()); err != nil {
		explain(t, rec, err)
	}
	for region, held := range rec.Held {
		if got := len(held.Exact); got < items {
			t.Errorf("region %s holds %d items, want %d", region, got, items)
		}
	}
}
