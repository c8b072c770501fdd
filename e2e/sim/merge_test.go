package sim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
)

// TestMergeCheckersNotice is the negative control: without the tags, the same clients lose writes.
func TestMergeCheckersNotice(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	plan := small(4*time.Second, sim.Event{At: time.Second, Kind: sim.Isolate})
	plan.Workloads, plan.Pause = []string{"merge"}, 30*time.Millisecond
	rec := run(t, plan, sim.Twist{WithoutMergeTags: true})
	for _, promise := range []string{check.IncrementsSummed, check.AttributesSurvive} {
		if rec.Err == nil || !strings.Contains(rec.Err.Error(), promise) {
			explain(t, rec, rec.Err)
			t.Fatalf("no violation of %q was reported", promise)
		}
	}
	// The checker accepts any refusal, so it would not notice malformed requests.
	for _, operation := range []string{"UpdateItem", "ExecuteStatement", "TransactWriteItems", "ExecuteTransaction", "PutItem", "DeleteItem"} {
		if rec.Requests[operation] == 0 {
			t.Errorf("no %s has succeeded: %v", operation, rec.Requests)
		}
	}
}
