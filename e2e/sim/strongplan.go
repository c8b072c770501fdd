package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// strongRegions is how many regions store a strong table.
const strongRegions = 3

// StrongPlan is the part of a Plan that only runs with a strong table have.
type StrongPlan struct {
	// Scenario names what happens in addition to the random faults.
	Scenario string
	// Witness makes the last region a witness instead of a replica.
	Witness bool
	// ReplaceAfter is that of all nodes; 0 means the default.
	ReplaceAfter time.Duration
	// TimeMoves fills Record.FourVoters.
	TimeMoves bool
}

// The kinds of events that need a strong table. DrainNode and RemoveNode first start the
// region's spare machine, so a plan has at most one of them for each region.
const (
	KillStrongLeader Kind = "power loss at the strong table's leader"
	DrainNode        Kind = "node drain"
	RemoveNode       Kind = "node remove"               // its disk is destroyed afterwards
	Convert          Kind = "convert to STRONG"         // without this event, that precedes the storm
	DeleteReplicas   Kind = "delete the other replicas" // of the first region
)

// Role selects the node of an event when the event happens.
type Role string

// The roles of a node in the multi-region cluster.
const (
	Voter         Role = "voter" // of the strong table's first partition
	InitialMember Role = "founder"
	Copied        Role = "copied node" // the target of an earlier Copy
)

// strongScenarios are taken in turn by successive seeds.
var strongScenarios = []struct {
	name string
	draw func(*drawer)
}{
	{"conversion", (*drawer).convert},
	{"region outage", (*drawer).regionOutage},
	{"founder replacement", (*drawer).replaceFounders},
	{"drain and remove", (*drawer).drainAndRemove},
	{"disk rollback", (*drawer).rollBackVoter},
	{"disk loss", (*drawer).loseVoter},
	{"power loss everywhere", (*drawer).blackout},
	{"replica deletion", (*drawer).deleteReplicas},
}

// DrawStrong makes the plan of a seed for a run with a strong table.
func DrawStrong(seed uint64, storm time.Duration) Plan {
	p := Draw(seed, storm)
	d := drawer{Rand: rand.New(rand.NewPCG(seed, 0x57a0)), plan: &p}
	count := uint64(len(strongScenarios))
	scenario := strongScenarios[seed%count]
	// Each scenario has a witness every second time.
	p.Strong = &StrongPlan{Scenario: scenario.name, Witness: (seed%count+seed/count)%2 == 0}
	p.Regions, p.Shared, p.Clients, p.Events = strongRegions, 0, 2, nil
	p.Derive, p.Forget, p.Compare = d.IntN(2) == 0, false, false
	d.storm()
	d.aimAtVoters()
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool { return e.At > p.Storm })
	scenario.draw(&d)
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	p.Storm = max(p.Storm, p.Events[len(p.Events)-1].At+2*time.Second)
	return p
}

// aimAtVoters redirects some faults, because only one node in three stores a given partition.
func (d *drawer) aimAtVoters() {
	for i, e := range d.plan.Events {
		switch e.Kind {
		case Kill, PowerLoss, CutNode, Blink, Handover:
			if d.IntN(2) == 0 {
				d.plan.Events[i].Role = Voter
			}
		case KillLeader:
			d.plan.Events[i].Kind = KillStrongLeader
			d.everywhere(Event{At: e.At + d.length(), Kind: BootAll})
		}
	}
}

func (d *drawer) everywhere(e Event) {
	for e.Region = range strongRegions {
		d.add(e)
	}
}

// early is a time in the first half of the storm.
func (d *drawer) early() time.Duration { return time.Second + upTo(d.Rand, d.plan.Storm/2) }

func (d *drawer) convert() { d.interrupted(Convert) }

func (d *drawer) deleteReplicas() { d.interrupted(DeleteReplicas) }

// interrupted begins a procedure, and cuts a region's power while it is likely to be running.
func (d *drawer) interrupted(kind Kind) {
	at := d.early()
	cut := Event{At: at + upTo(d.Rand, 4*time.Second), Kind: PowerLossAll, Region: d.region()}
	d.add(Event{At: at, Kind: kind}, cut, Event{At: cut.At + d.length(), Kind: BootAll, Region: cut.Region})
}

// regionOutage keeps a region away for much longer than ReplaceAfter.
func (d *drawer) regionOutage() {
	d.plan.Strong.ReplaceAfter = 5 * time.Second
	how := d.IntN(2)
	begin := Event{At: upTo(d.Rand, 3*time.Second), Kind: []Kind{Isolate, PowerLossAll}[how], Region: d.region()}
	end := Event{At: begin.At + 30*time.Second, Kind: []Kind{HealRegions, BootAll}[how], Region: begin.Region}
	d.plan.Events = slices.DeleteFunc(d.plan.Events, func(e Event) bool {
		between := slices.Contains([]Kind{CutRegions, CutWayRegion, Isolate, HealRegions}, e.Kind)
		return e.At < end.At && (between || e.Region == begin.Region && e.ends())
	})
	d.add(begin, end)
}

func (d *drawer) replaceFounders() {
	for region := range strongRegions {
		d.add(Event{At: d.early(), Kind: RemoveNode, Region: region, Role: InitialMember})
	}
}

func (d *drawer) drainAndRemove() {
	a, b := d.pair(strongRegions)
	d.add(Event{At: d.early(), Kind: DrainNode, Region: a, Role: Voter}, Event{At: d.early(), Kind: RemoveNode, Region: b, Role: Voter})
}

// rollBackVoter rolls back one voter's disk while the second has missed the writes since the
// copy and the third is down. Only clock faults happen besides: a rollback can be detected
// only while a node that remembers the later disk is reachable.
func (d *drawer) rollBackVoter() {
	d.plan.Events = slices.DeleteFunc(d.plan.Events, func(e Event) bool {
		return !slices.Contains([]Kind{Clock, Drift, StandStill}, e.Kind)
	})
	regions := d.Perm(strongRegions)
	back, stale, ahead := regions[0], regions[1], regions[2]
	var at time.Duration
	then := func(wait time.Duration, kind Kind, region int, role Role) {
		at += wait
		d.add(Event{At: at, Kind: kind, Region: region, Role: role})
	}
	some := func() time.Duration { return 2*time.Second + upTo(d.Rand, 2*time.Second) }
	then(some(), Copy, back, Voter)
	then(some(), Isolate, stale, "")
	then(2*some(), Kill, ahead, Voter)
	then(0, PutBack, back, Copied)
	then(0, HealRegions, stale, "")
	then(upTo(d.Rand, time.Second), BootAll, back, "")
	then(3*some(), BootAll, ahead, "")
}

func (d *drawer) loseVoter() {
	e := Event{At: d.early(), Kind: LoseDisk, Region: d.region(), Role: []Role{Voter, InitialMember}[d.IntN(2)]}
	d.add(e, Event{At: e.At + upTo(d.Rand, 5*time.Second), Kind: BootAll, Region: e.Region})
}

// blackout cuts the power of all regions at once. They return one by one.
func (d *drawer) blackout() {
	at := d.early()
	d.everywhere(Event{At: at, Kind: PowerLossAll})
	for region := range strongRegions {
		d.add(Event{At: at + upTo(d.Rand, 10*time.Second), Kind: BootAll, Region: region})
	}
}
