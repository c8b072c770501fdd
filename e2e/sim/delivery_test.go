package sim_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim"
)

// TestDeliverySeeds runs SIM_DELIVERY seeds with triggers, Kinesis, zero-ETL, exports, imports and
// auto scaling, beginning at SIM_FROM, or only SIM_SEED, or else its defaultSeeds.
func TestDeliverySeeds(t *testing.T) {
	t.Parallel()
	seeds, single := chosenSeeds(t, "SIM_DELIVERY", 3)
	storm := time.Duration(number(t, "SIM_STORM", 0)) * time.Second
	for _, seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			d := sim.DrawDelivery(seed, storm)
			rec := run(t, d.Plan, d.Twist())
			t.Logf("%s, %v virtual", d.Summary(), rec.Virtual)
			if err := rec.Check(); err != nil || single {
				explain(t, rec, err)
			}
		})
	}
}
