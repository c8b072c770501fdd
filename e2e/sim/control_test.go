package sim_test

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/group"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/placement"
	"github.com/roundtabledb/roundtable/cmd/chaos/check"
	"github.com/roundtabledb/roundtable/e2e/sim"
)

// A checker that never fails proves nothing. These tests break one rule each
// in the nodes of one region, and see to it that the checkers notice.

// during makes a storm of one kind: what begins happens to the nodes of the
// first region in turn, and ends after a while. It comes to each node more than
// once, because it means little to one that leads nothing.
func during(seed uint64, begins, ends sim.Kind, lasts time.Duration) sim.Plan {
	const calm, times = 2 * time.Second, 7
	p := sim.Draw(seed, max(25*time.Second, times*(lasts+calm)))
	p.Regions, p.Shared = 3, 3
	p.Tuning, p.Leaders, p.Checkpoint = group.Tuning{}, placement.LeadTuning{}, 300*time.Millisecond
	p.Clients, p.Diarists, p.Pause = 4, 3, 30*time.Millisecond
	p.Events, p.Forget, p.Compare = nil, false, false
	// The last one is still on when the clients stop.
	for at := calm; at < p.Storm; at += lasts + calm {
		p.Events = append(p.Events,
			sim.Event{At: at, Kind: begins, Node: len(p.Events) / 2 % 3},
			sim.Event{At: min(at+lasts, p.Storm), Kind: ends},
		)
	}
	return p
}

// foreseen has leaders look up what commands will find.
func foreseen(p sim.Plan) sim.Plan {
	p.Tuning.AlwaysPriors = true
	return p
}

// derived has the orders keep an index and a stream.
func derived(p sim.Plan) sim.Plan {
	p.Derive = true
	return p
}

// ahead lets clocks jump a year ahead, and back.
func ahead(p sim.Plan) sim.Plan {
	for i := range p.Events {
		if i%2 == 0 {
			p.Events[i].Amount = sim.Year
			p.Events[i+1].Node = p.Events[i].Node
		}
	}
	return p
}

// twoSlowDisks takes power from all nodes of the first region again and again,
// while two disks of three are far behind. Those two are the first to be back. The third
// then gives back what they have lost, so it is missing for a while only.
func twoSlowDisks(seed uint64) sim.Plan {
	p := during(seed, sim.PowerLossAll, sim.BootAll, 7*time.Second)
	p.Checkpoint = time.Hour // or a node finds that its state is ahead of its log, and does not start
	for _, e := range p.Events {
		if e.Kind == sim.PowerLossAll {
			for node := range 2 {
				p.Events = append(p.Events, sim.Event{At: e.At + 100*time.Millisecond, Kind: sim.Boot, Node: node})
			}
		}
	}
	for node := range 2 {
		p.Events = append(p.Events, sim.Event{Kind: sim.Disk, Node: node, Amount: time.Second})
	}
	slices.SortStableFunc(p.Events, func(a, b sim.Event) int { return cmp.Compare(a.At, b.At) })
	return p
}

// disksBack puts disks of the first region back to earlier copies, each while one of the
// other nodes has missed what was written since, and the third is down.
func disksBack(seed uint64) sim.Plan {
	p := during(seed, sim.Blink, sim.HealNodes, 0)
	p.Events, p.Storm = nil, 60*time.Second
	at := 2 * time.Second
	then := func(kind sim.Kind, node int, wait time.Duration) {
		p.Events = append(p.Events, sim.Event{At: at, Kind: kind, Node: node % 3})
		at += wait
	}
	for back := range 3 {
		stale, ahead := back+1, back+2
		then(sim.Restart, back, 100*time.Millisecond)
		then(sim.Copy, back, 100*time.Millisecond)
		then(sim.Boot, back, 4*time.Second)
		then(sim.Kill, stale, 4*time.Second)
		then(sim.Kill, ahead, 0)
		then(sim.PutBack, back, 0)
		then(sim.Boot, stale, 0)
		then(sim.Boot, back, 6*time.Second)
		then(sim.Boot, ahead, 4*time.Second)
	}
	return p
}

// TestDisksGoBack has regions forget deletions while disks are put back, and given back what
// they had lost. SIM_DISKS says how often: it takes minutes each time, until the region is
// filled again and all deletions are forgotten, so that "make sim" does it.
func TestDisksGoBack(t *testing.T) {
	seeds, _ := chosenSeeds(t, "SIM_DISKS", 0)
	if len(seeds) == 0 {
		t.Skip("SIM_DISKS does not say how often")
	}
	for _, seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			plan := disksBack(seed)
			plan.Forget = true
			rec := runWithin(t, longRunLimit, plan, sim.Twist{})
			t.Logf("%v virtual, %v to settle", rec.Virtual, rec.Settling)
			checked(t, rec)
		})
	}
}

// TestNights cuts regions off for hours. SIM_NIGHTS says how often: it takes a minute or more each time, so
// that "make sim" does it.
func TestNights(t *testing.T) {
	seeds, _ := chosenSeeds(t, "SIM_NIGHTS", 0)
	if len(seeds) == 0 {
		t.Skip("SIM_NIGHTS does not say how often")
	}
	for _, seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			rec := run(t, sim.Draw(seed, 0).WithNight(), sim.Twist{})
			t.Logf("%v virtual, %v to settle", rec.Virtual, rec.Settling)
			checked(t, rec)
		})
	}
}

func TestCheckersNotice(t *testing.T) {
	for _, tt := range []struct {
		name   string
		plan   sim.Plan
		faults node.Faults
		// broken are words of promises that must be seen broken, nil for any.
		broken []string
	}{
		{"blind merges", during(1, sim.Isolate, sim.HealRegions, 2*time.Second), node.Faults{MergeBlindly: true}, []string{"only moves to newer versions"}},
		{"early acknowledgements", during(2, sim.CutNode, sim.HealNodes, 6*time.Second), node.Faults{AckBeforeCommit: true}, []string{"no acknowledged write vanishes", "linearizable"}},
		{"unsynced leaders", twoSlowDisks(4), node.Faults{CountUnsynced: true, TrustDisk: true}, nil},
		{"disks that are trusted", disksBack(8), node.Faults{TrustDisk: true}, []string{"linearizable"}},
		{"entries applied twice", during(3, sim.KillAll, sim.BootAll, time.Second), node.Faults{SkipAppliedCheck: true}, []string{"peers of a group", "newest version"}},
		{"reads that do not wait", during(6, sim.CutNode, sim.HealNodes, 2*time.Second), node.Faults{ReadBehind: true}, []string{"linearizable"}},
		{"priors that are not true any more", foreseen(during(5, sim.KillLeader, sim.BootAll, time.Second)), node.Faults{BelievePriors: true}, []string{"as many items as it says"}},
		{"an index that keeps what has left", derived(during(8, sim.KillLeader, sim.BootAll, time.Second)), node.Faults{LeaveEntries: true}, []string{"an index equals its table"}},
		{"a stream that forgets", derived(during(9, sim.KillLeader, sim.BootAll, time.Second)), node.Faults{ForgetOld: true}, []string{"a stream has each change once"}},
		{"wall clocks that are trusted", ahead(during(7, sim.Clock, sim.Clock, time.Second)), node.Faults{TrustClock: true}, []string{"when it was written"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			// Disks that are not trusted hide that leaders count what is not synced.
			beside := node.Faults{TrustDisk: tt.faults.CountUnsynced}
			rec := run(t, tt.plan, sim.Twist{Faults: map[string]node.Faults{"amber": beside}})
			if err := rec.Check(); err != nil {
				explain(t, rec, err)
				t.Fatal("this is without the fault")
			}
			// What a fault does depends on who happens to lead, so it has several chances.
			var violation *check.Violation
			var err error
			for try := 0; try < 4 && !errors.As(err, &violation); try++ {
				rec = run(t, tt.plan, sim.Twist{Faults: map[string]node.Faults{"amber": tt.faults}})
				err = rec.Check()
			}
			if violation == nil {
				explain(t, rec, err)
				t.Fatalf("nobody notices: %v", err)
			}
			for _, words := range tt.broken {
				if !strings.Contains(err.Error(), words) {
					t.Errorf("nobody says that this is broken: %s\n%v", words, err)
				}
			}
		})
	}
}
