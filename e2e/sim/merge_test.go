package sim_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/chaos/check"
	"github.com/roundtabledb/roundtable/e2e/sim"
)

// TestMergeSeeds runs SIM_MERGE seeds with attribute-level merge, beginning at SIM_FROM, or only
// SIM_SEED, or else its defaultSeeds.
func TestMergeSeeds(t *testing.T) {
	t.Parallel()
	seeds, single := chosenSeeds(t, "SIM_MERGE", 3)
	storm := time.Duration(number(t, "SIM_STORM", 0)) * time.Second
	for _, seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			m := sim.DrawMerge(seed, storm)
			rec := run(t, m.Plan, m.Twist())
			t.Logf("%s, %d splits, %d comparisons, %v virtual", m.Summary(), rec.Splits, rec.Compared, rec.Virtual)
			err := errors.Join(rec.Err, rec.Peers, check.Delivered(rec.Repaired))
			if err == nil && rec.Compared == 0 {
				err = errors.New("no regions were compared")
			}
			if err != nil || single {
				explain(t, rec, err)
			}
		})
	}
}

// TestMergeCheckersNotice is the negative control: without the tags, the same clients lose writes.
func TestMergeCheckersNotice(t *testing.T) {
	t.Parallel()
	m := sim.DrawMerge(1, 0)
	m.Plan, m.LastWriterWins = small(4*time.Second, sim.Event{At: time.Second, Kind: sim.Isolate}), true
	m.Plan.Pause = 30 * time.Millisecond
	rec := run(t, m.Plan, m.Twist())
	for _, promise := range []string{check.IncrementsSummed, check.AttributesSurvive} {
		if rec.Err == nil || !strings.Contains(rec.Err.Error(), promise) {
			explain(t, rec, rec.Err)
			t.Fatalf("no violation of %q was reported", promise)
		}
	}
	// The checker accepts any refusal, so it would not notice malformed requests.
	for _, operation := range []string{"UpdateItem", "ExecuteStatement", "TransactWriteItems", "ExecuteTransaction", "PutItem", "DeleteItem"} {
		if m.Acknowledged(operation) == 0 {
			t.Errorf("no %s has succeeded: %s", operation, m.Summary())
		}
	}
}
