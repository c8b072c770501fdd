package sim_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
)

// strongPlan has only the given events.
func strongPlan(storm time.Duration, events ...sim.Event) sim.Plan {
	return sim.Plan{
		Seed: 1, Regions: 3, Partitions: 1, Strong: &sim.StrongPlan{ReplaceAfter: 5 * time.Second},
		Network: sim.Distances{Near: 200 * time.Microsecond, Far: 20 * time.Millisecond, Sync: time.Millisecond},
		Clients: 2, Diarists: 1, Pause: 100 * time.Millisecond, Storm: storm, Events: events,
	}
}

// slowDisks makes an fsync take longer than a round trip between regions, on all machines.
func slowDisks() (events []sim.Event) {
	for i := range 9 {
		events = append(events, sim.Event{Kind: sim.Disk, Region: i / 3, Node: i % 3, Amount: 300 * time.Millisecond})
	}
	return events
}

// TestStrongCheckersNotice is the negative controls of the checkers for strong tables.
func TestStrongCheckersNotice(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	// The leader may be in the region that keeps one voter. Cutting that off too leaves the other alone.
	outage := strongPlan(45*time.Second,
		sim.Event{Kind: sim.KillAll, Region: 2},
		sim.Event{At: 35 * time.Second, Kind: sim.Isolate},
	)
	// A leader's fsync outlasts a follower's for only some writes. Diarists add writes that are cheap to check.
	unsynced := strongPlan(15*time.Second, slowDisks()...)
	unsynced.Diarists = 12
	for _, tt := range []struct {
		name   string
		plan   sim.Plan
		faults node.Faults
		broken []string
	}{
		{"placement that ignores regions", outage, node.Faults{IgnoreRegions: true}, []string{sim.TwoRegions, sim.OneVoterPerRegion}},
		{"early acknowledgements", strongPlan(3 * time.Second), node.Faults{AckBeforeCommit: true}, []string{sim.TwoRegions, "linearizable"}},
		{"unsynced leaders", unsynced, node.Faults{CountUnsynced: true}, []string{sim.TwoRegions}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			rec := run(t, tt.plan, sim.Twist{Faults: map[string]node.Faults{"amber": tt.faults, "birch": tt.faults, "cedar": tt.faults}})
			err := rec.Check()
			for _, promise := range tt.broken {
				if err == nil || !strings.Contains(err.Error(), promise) {
					explain(t, rec, err)
					t.Fatalf("no violation of %q was reported", promise)
				}
			}
			t.Log(rec.Durability)
		})
	}
}

// If the regions do not share tokens, a retry repeats its transfer, and the audits and the restore show that.
func TestStrongTransactionCheckersNotice(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	plan := strongPlan(8 * time.Second)
	plan.Workloads, plan.Backups = []string{"strong transactions", "point-in-time recovery"}, &sim.BackupPlan{}
	plan.Clients, plan.Diarists = 0, 0
	rec := run(t, plan, sim.Twist{RegionalTokens: true})
	err := rec.Check()
	for _, want := range []string{" twice: client", "restore to the latest time: " + check.TransfersWhole} {
		if err == nil || !strings.Contains(err.Error(), want) {
			explain(t, rec, err)
			t.Fatalf("%q was not reported", want)
		}
	}
	// The checkers accept any refusal, so they would not notice malformed requests.
	for _, operation := range []string{"TransactWriteItems", "ExecuteTransaction", "TransactGetItems"} {
		if rec.Requests[operation] == 0 {
			t.Errorf("no %s has succeeded: %v", operation, rec.Requests)
		}
	}
}

// A leader's own fsync may end after a follower's. The acknowledgement must wait for two of them.
func TestStrongWritesWaitForSlowDisks(t *testing.T) {
	t.Parallel()
	rec := run(t, strongPlan(15*time.Second, slowDisks()...), sim.Twist{})
	checked(t, rec)
	if rec.Synced < 30 {
		t.Errorf("only %d writes were checked", rec.Synced)
	}
}

// Probing each partition's index and stream in turn would outlast the job that activates the table.
func TestStrongTableAcrossDistantRegions(t *testing.T) {
	t.Parallel()
	plan := strongPlan(2 * time.Second)
	plan.Partitions, plan.Derive, plan.Network.Far = 8, true, 150*time.Millisecond
	checked(t, run(t, plan, sim.Twist{}))
}

// A new table is spread from the founders to the other nodes. The old peer's removal must not wait for
// the reconciler's next pass, which is a second away, even if that peer leads.
func TestPeerMovesHaveFourVotersBriefly(t *testing.T) {
	t.Parallel()
	plan := strongPlan(time.Minute)
	plan.Partitions, plan.Pause = 8, 3*time.Second
	plan.Network.Far, plan.Strong.TimeMoves = 100*time.Millisecond, true
	rec := run(t, plan, sim.Twist{})
	checked(t, rec)
	spans := slices.Sorted(slices.Values(rec.FourVoters))
	if len(spans) < 10 {
		t.Fatalf("%d peers moved, want at least 10", len(spans))
	}
	roundTrip := 2 * plan.Network.Far
	if spans[len(spans)/2] >= 2*roundTrip || spans[len(spans)*4/5] > time.Second {
		t.Errorf("groups had four voters for %v, want half of them under %v and four in five within 1s", spans, 2*roundTrip)
	}
}
