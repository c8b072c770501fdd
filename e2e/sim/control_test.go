package sim_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// A checker that never fails proves nothing. These tests break one rule each
// in the nodes of one region, and see to it that the checkers notice.

// small is a plan with two regions whose leaders stay where they are.
func small(storm time.Duration, events ...sim.Event) sim.Plan {
	p := calm(storm)
	p.Regions, p.Shared, p.Compare, p.Events = 2, 2, false, events
	p.Leaders = placement.LeadTuning{Stay: time.Hour, Home: time.Hour}
	p.Checkpoint, p.Diarists = 300*time.Millisecond, 2
	return p
}

// The nodes of the first region, for the events of aimedAt.
const leader, follower, otherFollower = 0, 1, 2

// aimedAt applies events whose Node is counted from the node that leads a table in the first
// region. It finds that node before the first event, and again after each HealNodes.
func aimedAt(table string, events []sim.Event) func(context.Context, *sim.World) error {
	return func(ctx context.Context, w *sim.World) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		begin, first := time.Now(), -1
		found := func() bool {
			if first < 0 {
				first = slices.IndexFunc(w.Regions[0].Nodes, func(n *sim.Node) bool { return leadsTable(n, table) })
			}
			return first >= 0
		}
		for _, e := range events {
			time.Sleep(time.Until(begin.Add(e.At)))
			if err := w.Await(ctx, 10*time.Millisecond, found); err != nil {
				return fmt.Errorf("table %s has no leader: %w", table, err)
			}
			e.Node = (first + e.Node) % 3
			if err := w.Apply(ctx, e); err != nil {
				return err
			}
			if e.Kind == sim.HealNodes {
				first = -1
			}
		}
		return nil
	}
}

// leadsTable reports whether a node leads the first partition of a table.
func leadsTable(n *sim.Node, table string) bool {
	p, ok := n.Up()
	if !ok {
		return false
	}
	t, ok := p.Node.Router().Table(table)
	if !ok {
		return false
	}
	g, ok := p.Node.Host().Group(t.Partitions[0].Group)
	return ok && g.IsLeader()
}

// derived has the orders keep an index and a stream.
func derived(p sim.Plan) sim.Plan {
	p.Derive = true
	return p
}

// conflicts has both regions write the same items while they are cut off, and across a long distance.
func conflicts() sim.Plan {
	p := small(5*time.Second,
		sim.Event{At: time.Second, Kind: sim.Isolate},
		sim.Event{At: 2 * time.Second, Kind: sim.HealRegions},
	)
	p.Network.Far, p.Clients, p.Pause = 200*time.Millisecond, 6, 30*time.Millisecond
	return p
}

// leadersCutOff cuts off a node that leads many partitions. Each takes one more batch, which is lost. Commits
// take no time, so that no batch is in flight at the cut, and nearly all writes are the diarists'. Most
// diarists stall before they reach one of those partitions, so there are many. The cut outlasts the
// elections, or the old leaders would commit their batches after all.
func leadersCutOff() sim.Plan {
	p := small(4*time.Second,
		sim.Event{At: 2 * time.Second, Kind: sim.CutNode, Node: leader},
		sim.Event{At: 12 * time.Second, Kind: sim.HealNodes},
	)
	p.Network.Near, p.Network.NearJitter, p.Network.Sync = 0, 0, 0
	p.Partitions, p.Clients, p.Diarists, p.Pause = 10, 4, 60, 300*time.Millisecond
	return p
}

// twoSlowDisks cuts the power of the first region while the disks of the leader and a follower
// are far behind. Those two return first, and continue without what only the third has synced.
// The region is isolated meanwhile, so that no other region has the lost writes.
func twoSlowDisks() sim.Plan {
	p := small(9*time.Second,
		sim.Event{At: 500 * time.Millisecond, Kind: sim.Isolate},
		sim.Event{At: time.Second, Kind: sim.Disk, Node: leader, Amount: 5 * time.Second},
		sim.Event{At: time.Second, Kind: sim.Disk, Node: follower, Amount: 5 * time.Second},
		sim.Event{At: 2 * time.Second, Kind: sim.PowerLossAll},
		sim.Event{At: 2 * time.Second, Kind: sim.Disk, Node: leader},
		sim.Event{At: 2 * time.Second, Kind: sim.Disk, Node: follower},
		sim.Event{At: 2 * time.Second, Kind: sim.Boot, Node: leader},
		sim.Event{At: 2 * time.Second, Kind: sim.Boot, Node: follower},
	)
	p.Checkpoint = time.Hour // or a node finds that its state is ahead of its log, and does not start
	// The third node later hands the lost items back, so only the clients' history shows the loss. If it
	// leads the other table, each client stalls at its first write there, and few clients would lose nothing.
	p.Clients, p.Pause = 30, 200*time.Millisecond
	return p
}

// diskBack is two rounds of disksBack, in a region that is isolated as in twoSlowDisks. A round may lose
// as little as one write, if the clients wait for an election, and a write that is overwritten before it is
// read leaves no trace. The clients have moved on to new items by the second round.
func diskBack() sim.Plan {
	p := small(28*time.Second, sim.Event{Kind: sim.Isolate})
	for _, at := range []time.Duration{0, 15 * time.Second} {
		p.Events = append(p.Events,
			sim.Event{At: at + 500*time.Millisecond, Kind: sim.Restart, Node: follower},
			sim.Event{At: at + 600*time.Millisecond, Kind: sim.Copy, Node: follower},
			sim.Event{At: at + 700*time.Millisecond, Kind: sim.Boot, Node: follower},
			sim.Event{At: at + 4*time.Second, Kind: sim.Kill, Node: otherFollower},
			sim.Event{At: at + 7*time.Second, Kind: sim.Kill, Node: leader},
			sim.Event{At: at + 7*time.Second, Kind: sim.PutBack, Node: follower},
			sim.Event{At: at + 7*time.Second, Kind: sim.Boot, Node: otherFollower},
			sim.Event{At: at + 7*time.Second, Kind: sim.Boot, Node: follower},
			sim.Event{At: at + 12*time.Second, Kind: sim.Boot, Node: leader},
			sim.Event{At: at + 12*time.Second, Kind: sim.HealNodes},
		)
	}
	p.Checkpoint = time.Hour
	return p
}

// restarts restarts a follower more often than its peers. All restart when the clients have
// stopped, so that no later write covers what they replay.
func restarts() sim.Plan {
	return small(4*time.Second,
		sim.Event{At: 2 * time.Second, Kind: sim.Kill, Node: follower},
		sim.Event{At: 2 * time.Second, Kind: sim.Boot, Node: follower},
		sim.Event{At: 4 * time.Second, Kind: sim.KillAll},
	)
}

// laggingFollower has a follower that applies entries long after they are acknowledged.
func laggingFollower() sim.Plan {
	p := small(6*time.Second, sim.Event{At: 2 * time.Second, Kind: sim.Disk, Node: follower, Amount: time.Second})
	p.Clients, p.Pause = 6, 30*time.Millisecond
	return p
}

// batches has leaders look up what commands will find, and disks so slow that an entry often has
// several commands for one item.
func batches() sim.Plan {
	p := small(4 * time.Second)
	p.Tuning.AlwaysPriors, p.Network.Sync, p.Clients = true, 100*time.Millisecond, 24
	p.Partitions = 3
	return p
}

// putTwice puts each of some new items twice in one batch. With wrong priors, both puts count as
// insertions. The miscounts that clients cause go both ways, and can cancel out.
func putTwice(ctx context.Context, w *sim.World) error {
	p, ok := w.Regions[0].Nodes[0].Up()
	if !ok {
		return errors.New("the first node is down")
	}
	table, err := p.Node.Router().Lookup(sim.Ledger)
	if err != nil {
		return err
	}
	var cmds []router.TableCommand
	for i := range 2 * some {
		it := item.NewItem(item.Attribute{Name: "id", Value: item.String(fmt.Sprint("twice-", i/2))})
		key, err := table.EncodeKey(it)
		if err != nil {
			return err
		}
		cmds = append(cmds, router.TableCommand{Table: table, Command: &command.Command{Kind: command.Put, Key: key, Item: item.Encode(it)}})
	}
	for _, out := range p.Node.Router().ExecuteAll(ctx, cmds) {
		if out.Err != nil {
			return out.Err
		} else if out.Result.Err != nil {
			return out.Result.Err
		}
	}
	return nil
}

// failover kills the leader of a table with an index and a stream.
func failover() sim.Plan {
	return derived(small(5*time.Second, sim.Event{At: 2 * time.Second, Kind: sim.Kill, Node: leader}))
}

// leaderAhead sets the leader's clock a year ahead for a second.
func leaderAhead() sim.Plan {
	return small(3*time.Second,
		sim.Event{At: time.Second, Kind: sim.Clock, Node: leader, Amount: sim.Year},
		sim.Event{At: 2 * time.Second, Kind: sim.Clock, Node: leader},
	)
}

// disksBack puts disks of the first region back to earlier copies, each while one of the
// other nodes has missed what was written since, and the third is down.
func disksBack(seed uint64) sim.Plan {
	p := sim.Draw(seed, 25*time.Second)
	p.Regions, p.Shared = 3, 3
	p.Tuning, p.Leaders, p.Checkpoint = group.Tuning{}, placement.LeadTuning{}, 300*time.Millisecond
	p.Clients, p.Diarists, p.Pause = 4, 3, 30*time.Millisecond
	p.Events, p.Storm, p.Forget, p.Compare = nil, 60*time.Second, false, false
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

// TestCheckersNotice runs each plan once without its fault and once with it.
func TestCheckersNotice(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	for _, tt := range []struct {
		name string
		plan sim.Plan
		// table is the one at whose leader the plan's events are aimed.
		table  string
		faults node.Faults
		// broken are words of promises that must be seen broken, nil for any.
		broken []string
	}{
		{"blind merges", conflicts(), sim.Orders, node.Faults{MergeBlindly: true}, []string{"only moves to newer versions"}},
		{"early acknowledgements", leadersCutOff(), sim.Ledger, node.Faults{AckBeforeCommit: true}, []string{"no acknowledged write vanishes", "linearizable"}},
		{"unsynced leaders", twoSlowDisks(), sim.Ledger, node.Faults{CountUnsynced: true, TrustDisk: true}, nil},
		{"disks that are trusted", diskBack(), sim.Ledger, node.Faults{TrustDisk: true}, []string{"linearizable"}},
		{"entries applied twice", restarts(), sim.Orders, node.Faults{SkipAppliedCheck: true}, []string{"peers of a group", "newest version"}},
		{"reads that do not wait", laggingFollower(), sim.Ledger, node.Faults{ReadBehind: true}, []string{"linearizable"}},
		{"priors that are not true any more", batches(), sim.Orders, node.Faults{BelievePriors: true}, []string{"as many items as it says"}},
		{"an index that keeps what has left", failover(), sim.Orders, node.Faults{LeaveEntries: true}, []string{"an index equals its table"}},
		{"a stream that forgets", failover(), sim.Orders, node.Faults{ForgetOld: true}, []string{"a stream has each change once"}},
		{"wall clocks that are trusted", leaderAhead(), sim.Orders, node.Faults{TrustClock: true}, []string{"when it was written"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			story := aimedAt(tt.table, tt.plan.Events)
			if tt.faults.BelievePriors {
				story = putTwice
			}
			with := func(faults node.Faults) *sim.Record {
				return run(t, tt.plan, sim.Twist{Faults: map[string]node.Faults{"amber": faults}, Story: story})
			}
			// Disks that are not trusted hide that leaders count what is not synced.
			rec := with(node.Faults{TrustDisk: tt.faults.CountUnsynced})
			if err := rec.Check(); err != nil {
				explain(t, rec, err)
				t.Fatal("this is without the fault")
			}
			rec = with(tt.faults)
			err := rec.Check()
			if violation := (*check.Violation)(nil); !errors.As(err, &violation) {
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
