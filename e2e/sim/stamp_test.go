package sim_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// The rules for assigning and accepting versions, each with how this test breaks it.
const (
	following = "following" // a write gets a version from the clock, although it follows one that is ahead
	refreshed = "refreshed" // a TTL deletion gets the current time, and so wins over another region's later write
	unchanged = "unchanged" // a write that changes nothing leaves the version as it is, so that an older write wins
	adopted   = "adopted"   // versions from the future are merged before their time, and later versions exceed them
	dropped   = "dropped"   // versions from the future are acknowledged and dropped
)

// TestVersions breaks the rules of versions, and has a peer be given a snapshot without deletions.
func TestVersions(t *testing.T) {
	for _, broken := range []bool{false, true} {
		t.Run(fmt.Sprintf("broken %t", broken), func(t *testing.T) {
			if broken {
				harness.SoakOnly(t)
			}
			plan := calm(time.Second)
			plan.Clients, plan.Diarists, plan.Regions, plan.Shared = 0, 0, 2, 2
			plan.Network.Far, plan.Network.FarJitter = 10*time.Millisecond, 0
			plan.Clock = clock.Tuning{Every: 200 * time.Millisecond, JumpDelay: time.Second}
			plan.Tuning = group.Tuning{SnapshotInterval: time.Second, SnapshotThreshold: 4, TrailingLogs: 4}
			n := notesOf([]string{following, refreshed, unchanged, adopted, dropped})
			twist := sim.Twist{Story: n.stamp}
			// The regions do not compare clocks, or they would refuse the jump that makes future versions.
			twist.Replicate = func(c *replication.Config) { c.Cluster = unguarded(c) }
			if broken {
				faults := node.Faults{StampByTime: true, KeepVersions: true, ShedTombstones: true}
				twist.Faults = map[string]node.Faults{"amber": faults, "birch": faults}
				twist.Replicate = func(c *replication.Config) {
					now := c.Now
					c.MaxSkew = time.Hour
					c.Cluster = droppingRegion{unguarded(c), func(_ context.Context, m router.TableCommand) bool {
						ahead := time.UnixMilli(m.Command.Version.Time.Millis()).Sub(now())
						return ruleOf(m.Table, m.Command.Key) == dropped && ahead > time.Second
					}}
				}
			}
			rec := run(t, plan, twist)
			if rec.Err != nil {
				explain(t, rec, rec.Err)
			}
			var differ *check.Violation
			if errors.As(rec.Peers, &differ) != broken {
				t.Errorf("with rules broken %t, this is how peers differ: %v", broken, rec.Peers)
			}
			n.judge(t, rec, broken)
		})
	}
}

func (n notes) stamp(ctx context.Context, w *sim.World) error {
	amber, birch := w.Regions[0], w.Regions[1]
	do := func(e sim.Event) func() error { return func() error { return w.Apply(ctx, e) } }
	put := func(r *sim.Region, rule string, more ...item.Attribute) func() error {
		return func() error { return n.write(ctx, r, command.Put, rule, more...) }
	}
	wait := func(d time.Duration) func() error {
		return func() error { time.Sleep(d); return nil }
	}
	until := func(d time.Duration) item.Attribute {
		return item.Attribute{Name: "until", Value: item.Num(item.NumberFromInt(time.Now().Add(d).Unix()))}
	}
	soon, late := until(20*time.Second), until(time.Hour)
	other := item.Attribute{Name: "by", Value: item.String("birch")}
	for i, step := range []func() error{
		func() error { return amber.Change(ctx, func(t *catalog.Table) { t.Expires = "until" }) },
		put(amber, refreshed, soon), put(amber, unchanged),
		// A little ahead, as clocks may be. This needs prompt replication, so no node is cut off yet.
		do(sim.Event{Kind: sim.ClockAll, Region: 1, Amount: 400 * time.Millisecond}), wait(5 * time.Second),
		put(birch, following), wait(100 * time.Millisecond), put(amber, following),
		do(sim.Event{Kind: sim.ClockAll, Region: 1}),
		// A peer of the first region is away while there are deletions.
		do(sim.Event{Kind: sim.CutNode, Node: 2}),
		func() error { return errors.Join(fill(ctx, amber, 0, 10), each(ctx, amber, command.Delete, 0, 10)) },
		wait(5 * time.Second),

		do(sim.Event{Kind: sim.CutRegions, Other: 1}),
		put(birch, unchanged, other), wait(time.Second), put(amber, unchanged), put(amber, refreshed, late),
		wait(15 * time.Second), // until the items have expired
		// The backlog is sent first. The returning peer may become the leader, and may lack its deletions.
		do(sim.Event{Kind: sim.HealRegions}), wait(30 * time.Second), do(sim.Event{Kind: sim.HealNodes}),

		// Far ahead.
		do(sim.Event{Kind: sim.ClockAll, Region: 1, Amount: 90 * time.Second}), wait(5 * time.Second),
		func() error { return n.ahead(ctx, birch, adopted) }, func() error { return n.ahead(ctx, birch, dropped) },
		wait(time.Second), put(amber, adopted),
	} {
		if err := step(); err != nil {
			return fmt.Errorf("step %d: %w", i, err)
		}
	}
	return nil
}

// ahead writes in a region whose clocks are ahead. The writes of other regions must not get such versions.
func (n notes) ahead(ctx context.Context, r *sim.Region, rule string) error {
	_, err := n.carryOut(ctx, r, command.Put, rule)
	return err
}
