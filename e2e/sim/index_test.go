package sim_test

import (
	"context"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// TestIndexSeeds runs SIM_INDEXES seeds with partitioned indexes, beginning at SIM_FROM, or only
// SIM_SEED. Without either setting it runs one short seed.
func TestIndexSeeds(t *testing.T) {
	t.Parallel()
	seeds, single := chosenSeeds(t, "SIM_INDEXES", 1)
	storm := time.Duration(number(t, "SIM_STORM", 0)) * time.Second
	for _, seed := range seeds {
		storm := storm
		if seed == 1 && storm == 0 && !single && os.Getenv("SIM_INDEXES") == "" {
			storm = 8 * time.Second
		}
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			rec := run(t, sim.DrawIndexes(seed, storm), sim.Twist{})
			t.Logf("%d splits, %d scans, %d rebuilds, %v virtual, storm of %v", rec.Splits, rec.Scans, rec.Rebuilds, rec.Virtual, rec.Plan.Storm)
			if err := rec.Check(); err != nil || single {
				explain(t, rec, err)
			}
		})
	}
}

// TestIndexCheckerNotices is the negative control: an entry is deleted directly from the hidden table.
func TestIndexCheckerNotices(t *testing.T) {
	t.Parallel()
	plan := derived(calm(time.Second))
	plan.Regions, plan.Shared, plan.Compare = 2, 2, false
	plan.Clients, plan.Indexes = 0, &sim.IndexPlan{Migrated: true}
	rec := run(t, plan, sim.Twist{Story: func(ctx context.Context, w *sim.World) error {
		p, _ := w.Regions[0].Nodes[0].Up()
		hidden := p.Node.Catalog().State().Tables[sim.Orders].IndexTables[0]
		page, err := p.Node.Router().Page(ctx, hidden, machine.PageRequest{Limit: 1, WithTombstones: true}, true)
		if err != nil {
			return err
		}
		_, err = p.Node.Router().Execute(ctx, hidden, &command.Command{Kind: command.Delete, Key: page.Stored[0].Key})
		return err
	}})
	if err := rec.Check(); err == nil || !strings.Contains(err.Error(), sim.IndexMatches) {
		explain(t, rec, err)
		t.Fatalf("no violation of %q was reported", sim.IndexMatches)
	}
}
