package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/clock"
)

// ReplicaPlan is the part of a Plan that only runs with replica changes have.
type ReplicaPlan struct {
	// Items of ItemBytes each are written before the storm.
	Items, ItemBytes int
	// Changes are made one after the other, each as soon as the one before has finished. The first
	// begins Delay into the storm.
	Changes []ReplicaChange
	Delay   time.Duration
	// WrongClock is the region whose clock is wrong for a while, or -1.
	WrongClock int
	// MaxBacklog is that of all nodes, or 0 for the default.
	MaxBacklog int64
	// Timeout is how long a change, or convergence, may take once the faults have ended.
	Timeout time.Duration
}

// ReplicaChange is a change to the replica in Region, requested in the region By.
type ReplicaChange struct {
	Action     ReplicaAction
	Region, By int
	// After is how long a creation lasts before it is canceled.
	After time.Duration
}

// ReplicaAction is a kind of ReplicaChange.
type ReplicaAction string

// The kinds of replica changes.
const (
	AddReplica    ReplicaAction = "add"
	DeleteReplica ReplicaAction = "delete"
	// CancelReplica adds a replica and deletes it during its backfill.
	CancelReplica ReplicaAction = "cancel"
	// LoseReplica is CancelReplica for a region that is unreachable until the others have finished.
	LoseReplica ReplicaAction = "lose and cancel"
)

// String describes a change.
func (c ReplicaChange) String() string {
	return fmt.Sprintf("%s the replica in %s, requested in %s", c.Action, regionNames[c.Region], regionNames[c.By])
}

// Bandwidth is the event that limits what all nodes of Region together send to Other.
const Bandwidth Kind = "bandwidth from"

// minBandwidth is several times what the writers and the links' own messages need.
const minBandwidth = 20_000

// DrawReplicas makes the plan of a seed for a run that adds and deletes replicas over slow links, while
// clients write, items expire, nodes crash and partitions split. In two of three plans, one region's
// clock is wrong by hours for a part of the storm.
func DrawReplicas(seed uint64, storm time.Duration) Plan {
	r := rand.New(rand.NewPCG(seed, 0x4e91ca))
	base := Draw(seed, storm)
	p := Plan{
		Seed: seed, Regions: 2 + r.IntN(2), Partitions: 1 + r.IntN(3), Forget: r.IntN(2) == 0,
		Network: base.Network, Tuning: base.Tuning, Checkpoint: base.Checkpoint, Storm: base.Storm,
		Pause: 100*time.Millisecond + upTo(r, 200*time.Millisecond),
		// The largest table crosses the slowest link in a minute.
		Replicas: &ReplicaPlan{Items: 100 + r.IntN(200), ItemBytes: 1000 + r.IntN(3000), WrongClock: -1, Timeout: 4 * time.Minute},
	}
	p.Shared = 1 + r.IntN(p.Regions)
	if r.IntN(3) == 0 {
		// The clients' writes exceed this during a long backfill, but not while they are in flight.
		p.Replicas.MaxBacklog = 4 << 10
	}
	d := drawer{Rand: r, plan: &p}
	if seed%3 > 0 {
		p.Shared = max(p.Shared, 2)
		d.wrongClock([]time.Duration{1, -1}[seed%3-1] * (2*time.Hour + upTo(r, 4*time.Hour)))
	}
	d.replicaChanges()
	d.bandwidths()
	faults := []func(at, end time.Duration){d.kill, d.kill, d.killRegion, d.restart, d.cutFar, d.reset, d.handover}
	for range 1 + r.IntN(5) {
		at := upTo(r, p.Storm)
		faults[r.IntN(len(faults))](at, at+d.length())
	}
	for range 1 + r.IntN(4) {
		d.add(Event{At: upTo(r, p.Storm), Kind: Split, Region: d.region(), Node: d.node(), Other: 1})
	}
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool { return e.At > p.Storm })
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return p
}

// wrongClock chooses the region whose clocks are wrong.
func (d *drawer) wrongClock(by time.Duration) {
	region, isolated := 1+d.IntN(d.plan.Regions-1), d.IntN(2) == 0
	restart := isolated || d.IntN(2) == 0
	if isolated {
		d.plan.Shared = max(d.plan.Shared, region+1)
	}
	d.plan.Replicas.WrongClock = region
	if wrong := d.shiftRegion(region, by, isolated, restart); isolated && d.plan.Seed%4 > 0 {
		// Otherwise its replica is often deleted before it has issued any future versions.
		d.plan.Replicas.Delay = wrong + 6*time.Second
	}
}

// shiftRegion sets all clocks of a region wrong at the returned time, and later right. A region follows such a
// jump when all its nodes restart, or after Tuning.Settle.
func (d *drawer) shiftRegion(region int, by time.Duration, isolated, restart bool) time.Duration {
	if !restart {
		d.plan.Clock = clock.Tuning{Every: 200 * time.Millisecond, JumpDelay: time.Second}
	}
	wrong := upTo(d.Rand, d.plan.Storm/4)
	if isolated {
		// No other region can tell it the time.
		d.add(Event{At: wrong, Kind: Isolate, Region: region}, Event{At: wrong + 8*time.Second + upTo(d.Rand, 10*time.Second), Kind: HealRegions})
	}
	for _, e := range []Event{
		{At: wrong, Kind: ClockAll, Region: region, Amount: by},
		{At: d.plan.Storm - upTo(d.Rand, d.plan.Storm/4), Kind: ClockAll, Region: region},
	} {
		d.add(e)
		if restart {
			d.add(Event{At: e.At, Kind: KillAll, Region: region}, Event{At: e.At, Kind: BootAll, Region: region})
		}
	}
	return wrong
}

// replicaChanges draws a few changes, and ends with at least two replicas. Beside a wrong clock the first
// region stays, because a region that is alone with such a clock may expire anything.
func (d *drawer) replicaChanges() {
	plan := d.plan.Replicas
	members := []int{0, 1, 2}[:d.plan.Shared]
	for count := 2 + d.IntN(2); len(plan.Changes) < count || len(members) < 2; {
		c := ReplicaChange{Region: d.region(), By: members[d.IntN(len(members))], After: upTo(d.Rand, 2*time.Second)}
		switch at := slices.Index(members, c.Region); {
		case c.Region == c.By || c.Region == 0 && plan.WrongClock >= 0:
			continue
		case at >= 0:
			c.Action, members = DeleteReplica, slices.Delete(members, at, at+1)
		case len(plan.Changes) < count && d.IntN(3) > 0:
			c.Action = []ReplicaAction{CancelReplica, LoseReplica}[d.IntN(2)]
		default:
			c.Action, members = AddReplica, append(members, c.Region)
		}
		plan.Changes = append(plan.Changes, c)
	}
}

// bandwidths limits each direction between two regions from the start, and changes that now and then.
func (d *drawer) bandwidths() {
	for from := range d.plan.Regions {
		for to := range d.plan.Regions {
			for at := time.Duration(0); from != to && at < d.plan.Storm; at += upTo(d.Rand, 2*d.plan.Storm) {
				d.add(Event{At: at, Kind: Bandwidth, Region: from, Other: to, Rate: minBandwidth << d.IntN(5)})
			}
		}
	}
}

// regionsStayConnected reports whether the region with the wrong clock can always ask another for the time.
func (p *Plan) regionsStayConnected() bool {
	return !slices.ContainsFunc(p.Replicas.Changes, func(c ReplicaChange) bool { return c.Action == LoseReplica }) &&
		!slices.ContainsFunc(p.Events, func(e Event) bool {
			return e.Kind == CutRegions || e.Kind == CutWayRegion || e.Kind == Isolate || e.Region != p.Replicas.WrongClock && e.ends()
		})
}
