package sim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
)

// quietSplits splits both tables of the first region three times, without faults.
func quietSplits() sim.Plan {
	p := derived(calm(10 * time.Second))
	p.Regions, p.Shared, p.Splits, p.Compare = 2, 2, true, false
	for i := range 6 {
		p.Events = append(p.Events, sim.Event{At: time.Duration(i+2) * time.Second, Kind: sim.Split, Other: i % 2})
	}
	return p
}

func TestSplitsWithoutFaults(t *testing.T) {
	t.Parallel()
	rec := run(t, quietSplits(), sim.Twist{})
	checked(t, rec)
	if rec.Splits != 6 || rec.Scans < 10 {
		t.Errorf("%d splits and %d scans", rec.Splits, rec.Scans)
	}
}

// rollbackAcrossSplit puts a disk back to before the splits of both tables, while the second node has
// missed writes to the children and the third is down.
func rollbackAcrossSplit() sim.Plan {
	p := calm(22 * time.Second)
	p.Regions, p.Shared, p.Splits, p.Compare = 2, 2, true, false
	at := time.Second
	then := func(e sim.Event, wait time.Duration) {
		e.At, at = at, at+wait
		p.Events = append(p.Events, e)
	}
	const back, stale, ahead = 0, 1, 2
	then(sim.Event{Kind: sim.Restart, Node: back}, 100*time.Millisecond)
	then(sim.Event{Kind: sim.Copy, Node: back}, 100*time.Millisecond)
	then(sim.Event{Kind: sim.Boot, Node: back}, 3*time.Second)
	then(sim.Event{Kind: sim.Split}, 0)
	then(sim.Event{Kind: sim.Split, Other: 1}, 2*time.Second)
	then(sim.Event{Kind: sim.Kill, Node: stale}, 5*time.Second)
	then(sim.Event{Kind: sim.Kill, Node: ahead}, 0)
	then(sim.Event{Kind: sim.PutBack, Node: back}, 0)
	then(sim.Event{Kind: sim.Boot, Node: stale}, 0)
	then(sim.Event{Kind: sim.Boot, Node: back}, 8*time.Second)
	then(sim.Event{Kind: sim.Boot, Node: ahead}, 0)
	return p
}

func TestRollbackAcrossSplit(t *testing.T) {
	t.Parallel()
	rec := run(t, rollbackAcrossSplit(), sim.Twist{})
	checked(t, rec)
	if rec.Splits != 2 {
		t.Errorf("%d splits", rec.Splits)
	}
}

// TestSplitCheckersNotice is the negative controls of the checkers for splits.
func TestSplitCheckersNotice(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	for name, tt := range map[string]struct {
		plan   sim.Plan
		faults node.Faults
		broken string
	}{
		"children that start empty": {quietSplits(), node.Faults{BootstrapChildren: true}, check.ScanComplete},
		"disks that are trusted":    {rollbackAcrossSplit(), node.Faults{TrustDisk: true}, "linearizable"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// Every run must be found wrong. Which checker notices depends on scheduling: a lost
			// write that is overwritten before any read leaves a linearizable history.
			for runs := 1; ; runs++ {
				rec := run(t, tt.plan, sim.Twist{Faults: map[string]node.Faults{"amber": tt.faults}, Healing: time.Minute})
				err := rec.Check()
				if err != nil && strings.Contains(err.Error(), tt.broken) {
					return
				}
				if err == nil || runs == 4 {
					explain(t, rec, err)
					t.Fatalf("no violation of %q was reported", tt.broken)
				}
			}
		})
	}
}
