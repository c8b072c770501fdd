package sim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
)

func TestEndpointSeeds(t *testing.T) { testSeeds(t, "SIM_ENDPOINT", 3, sim.DrawEndpoint) }

// TestEndpointCheckersNotice hands clients over before their writes have arrived.
func TestEndpointCheckersNotice(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	plan := sim.DrawEndpoint(15, 20*time.Second)
	plan.Events, plan.Network.Far, plan.Pause = nil, 10*time.Millisecond, 30*time.Millisecond
	rec := run(t, plan, sim.Twist{Replicate: falseWatermarks})
	if rec.Err == nil || !strings.Contains(rec.Err.Error(), sim.MovesKeepWrites) {
		explain(t, rec, rec.Err)
		t.Fatalf("no violation of %q was reported", sim.MovesKeepWrites)
	}
}
