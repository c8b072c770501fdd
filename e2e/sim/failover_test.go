package sim_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/replication"
)

// emptyBarriers claims that there is never anything to deliver.
type emptyBarriers struct{ replication.Cluster }

func (emptyBarriers) Barrier(context.Context, cluster.GroupID) (uint64, error) { return 0, nil }

// falseWatermarks makes merges slow, and barriers ignore them.
func falseWatermarks(c *replication.Config) {
	c.Cluster = emptyBarriers{droppingRegion{unguarded(c), func(ctx context.Context, _ router.TableCommand) bool {
		loop.Sleep(ctx, 500*time.Millisecond)
		return false
	}}}
}

// TestFailoverCheckersNotice has the negative controls.
// Each workload runs alone: that of the watermarks cuts off nodes, which can stall the application
// so that it has no recent increment to lose in an evacuation.
func TestFailoverCheckersNotice(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	for workload, promises := range map[string][]string{
		"watermarks": {sim.WatermarksHold, sim.WaitsHold},
		"evacuation": {check.IncrementsKept},
	} {
		t.Run(workload, func(t *testing.T) {
			t.Parallel()
			plan := sim.DrawFailover(3, 8*time.Second)
			plan.Workloads, plan.Events, plan.Network.Far = []string{workload}, nil, 10*time.Millisecond
			rec := run(t, plan, sim.Twist{Replicate: falseWatermarks})
			for _, promise := range promises {
				if rec.Err == nil || !strings.Contains(rec.Err.Error(), promise) {
					explain(t, rec, rec.Err)
					t.Fatalf("no violation of %q was reported", promise)
				}
			}
		})
	}
}
