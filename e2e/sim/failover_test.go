package sim_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cmd/chaos/check"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/replication"
)

// TestFailoverSeeds runs SIM_FAILOVER seeds with watermarks, waits and evacuations, beginning at
// SIM_FROM, or only SIM_SEED, or else its defaultSeeds.
func TestFailoverSeeds(t *testing.T) {
	t.Parallel()
	seeds, single := chosenSeeds(t, "SIM_FAILOVER", 3)
	storm := time.Duration(number(t, "SIM_STORM", 0)) * time.Second
	for _, seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			f := sim.DrawFailover(seed, storm)
			rec := run(t, f.Plan, f.Twist())
			t.Logf("%s, %d splits, %v virtual", f.Summary(), rec.Splits, rec.Virtual)
			if err := errors.Join(rec.Err, rec.Peers); err != nil || single {
				explain(t, rec, err)
			}
		})
	}
}

// emptyBarriers claims that there is never anything to deliver.
type emptyBarriers struct {
	replication.Cluster
	replication.Watermarked
}

func (emptyBarriers) Barrier(context.Context, cluster.GroupID) (uint64, error) { return 0, nil }

// TestFailoverCheckersNotice is the negative control. Merges are slow, and barriers ignore them.
func TestFailoverCheckersNotice(t *testing.T) {
	t.Parallel()
	f := sim.DrawFailover(3, 8*time.Second)
	f.Plan.Events, f.Plan.Network.Far = nil, 10*time.Millisecond
	twist := f.Twist()
	twist.Replicate = func(c *replication.Config) {
		c.Cluster = emptyBarriers{negligent{c.Cluster, func(ctx context.Context, _ router.TableCommand) bool {
			duty.Sleep(ctx, 500*time.Millisecond)
			return false
		}}, c.Cluster.(replication.Watermarked)}
	}
	rec := run(t, f.Plan, twist)
	for _, promise := range []string{sim.WatermarksHold, sim.WaitsHold, check.IncrementsKept} {
		if rec.Err == nil || !strings.Contains(rec.Err.Error(), promise) {
			explain(t, rec, rec.Err)
			t.Fatalf("no violation of %q was reported", promise)
		}
	}
}
