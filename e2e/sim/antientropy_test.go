package sim_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage/command"
)

// TestAntiEntropyRepair makes regions acknowledge each item once without storing it. Anti-entropy repair restores the items,
// but must still report them. Without repair they stay missing, which TestMergeRules covers.
func TestAntiEntropyRepair(t *testing.T) {
	const rule = "kept"
	plan := calm(time.Second)
	plan.Clients, plan.Diarists, plan.Regions, plan.Shared, plan.Compare = 0, 0, 2, 2, true
	// A new leader would send the items again, and leave nothing to repair.
	plan.Leaders = placement.LeadTuning{Stay: time.Hour, Home: time.Hour}
	n := notesOf([]string{rule})
	story := func(ctx context.Context, w *sim.World) error {
		err := n.write(ctx, w.Regions[0], command.Put, rule)
		time.Sleep(20 * time.Second) // until the regions are compared twice
		return err
	}
	var came sync.Map
	first := func(_ context.Context, m router.TableCommand) bool {
		_, again := came.LoadOrStore(string(m.Command.Key), true)
		return !again
	}
	rec := run(t, plan, sim.Twist{Story: story, Replicate: func(c *replication.Config) { c.Cluster = droppingRegion{unguarded(c), first} }})
	if rec.Err != nil || rec.Peers != nil {
		explain(t, rec, rec.Err)
	}
	n.judge(t, rec, false)
	var told *check.Violation
	if err := check.Delivered(rec.Repaired); !errors.As(err, &told) || rec.Repaired != some {
		t.Errorf("%d items were given back of %d, and this is what the checker says: %v", rec.Repaired, some, err)
	}
}
