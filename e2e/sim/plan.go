package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
)

// Plan is all that a seed decides.
type Plan struct {
	Seed                uint64
	Regions, Partitions int
	// Derive gives the orders an index and a stream.
	Derive bool
	// Compare has the regions compare the orders all the time.
	Compare bool
	// Forget has the regions forget deletions as soon as they can.
	Forget     bool
	Network    Distances
	Tuning     group.Tuning
	Leaders    placement.LeadTuning
	Clock      clock.Tuning
	Checkpoint time.Duration
	// Shared is how many regions share the orders from the beginning; the rest
	// joins during the storm.
	Shared int
	// Clients is how many clients each region has, Diarists how many more that
	// only write, and Pause what they think between two operations, on average.
	Clients, Diarists int
	Pause             time.Duration
	// Storm is how long the clients work, the night included.
	Storm  time.Duration
	Night  Night
	Events []Event
	// Strong, if set, replaces the ledger and the orders by a strong table.
	Strong *StrongPlan
	// Backups, if set, replaces the clients by those that check backups and restores.
	Backups *BackupPlan
	// Splits gives each region a spare machine, and adds the checks of ranges and scans.
	Splits bool
	// Indexes, if set, moves the indexes of the orders to partitions of their own.
	Indexes *IndexPlan
	// Replicas, if set, replaces the clients by writers that go on while replicas are added and deleted.
	Replicas *ReplicaPlan
	// Mistake, if set, is what the workload "mistake" does.
	Mistake *MistakePlan

	// Workloads names what runs, besides the workloads that those need. If it is nil, the fields
	// above select them.
	Workloads []string
	// combined is set if several workloads write to the shared table.
	combined bool
	// evacuatesLedger makes the ledger a global table, which is evacuated instead of the shared one.
	evacuatesLedger bool
	// takeover is set by DrawEndpoint.
	takeover takeoverPlan
	// strandAt is when each region's writer of the watermark workload cuts off the coordinator of its next transaction.
	strandAt [3]time.Duration
	// long adds the 15 idle minutes that an incremental export and a scale-in need.
	long bool
	// maxUnits is the upper bound of auto scaling.
	maxUnits int
	// phase and phaseFault are set by DrawPhases.
	phase      *protocolPhase
	phaseFault phaseFault
	// racingReads makes the transaction workload read the items of each transfer while it runs.
	racingReads bool
	// partial is set by PartialPlans and DrawPartial.
	partial partialScenario
}

// Night is hours in which no client works. What is broken when it falls stays so, and a region
// is cut off.
type Night struct{ From, For time.Duration }

// alone reports whether the orders may have one region only for a while. It remembers no deletions then:
// who comes later has nothing that could bring an item back.
func (p *Plan) alone() bool {
	return p.Shared == 1 || p.Regions == 2 && slices.ContainsFunc(p.Events, func(e Event) bool { return e.Kind == Leave })
}

// Event is one change of the world for the worse, or its end.
type Event struct {
	At   time.Duration
	Kind Kind
	// Region and Node are what it happens to, Other and OtherNode the far end
	// of a path.
	Region, Node, Other, OtherNode int
	// Role, if a node of the region has it, overrides Node.
	Role Role
	// Amount is by how much a clock jumps, or what a disk or a way takes.
	Amount  time.Duration
	Weather Weather
	Damage  fault.Damage
	// Rate is a bandwidth, in bytes per second.
	Rate int
}

// Kind is what happens.
type Kind string

// The kinds of events.
const (
	Kill         Kind = "kill"          // kill -9 of a node
	PowerLoss    Kind = "power loss"    // of a node
	KillLeader   Kind = "kill leader"   // of the node that leads a partition
	KillAll      Kind = "kill all"      // nodes of a region
	PowerLossAll Kind = "power loss of" // a region
	Restart      Kind = "restart"       // of a node, in order
	Copy         Kind = "copy disk"     // of a node, running or not
	PutBack      Kind = "put disk back" // of a node, to the copy: it is down then
	LoseDisk     Kind = "lose disk"     // of a node: it is down then, and comes with an empty one
	Boot         Kind = "boot"          // of a node that is down
	BootAll      Kind = "boot all"

	CutPath      Kind = "cut path" // between two nodes, both ways
	CutWay       Kind = "cut way"  // from one node to another
	CutNode      Kind = "cut node" // from its region's other nodes
	CutRegions   Kind = "cut regions"
	CutWayRegion Kind = "cut way between regions"
	Isolate      Kind = "isolate region"
	Reset        Kind = "reset connections" // between two nodes
	Blink        Kind = "links blink"       // of a node in its region: cut, with what is on its way
	HealNodes    Kind = "heal nodes"        // of one region
	HealRegions  Kind = "heal regions"
	HealPair     Kind = "heal between regions"

	Loss       Kind = "messages lost"
	Disk       Kind = "disk"         // gets slower, or what it was
	Distance   Kind = "distance"     // between two regions
	Clock      Kind = "clock"        // of a node
	ClockAll   Kind = "clock of all" // nodes of a region
	Handover   Kind = "hand over"    // every leadership of a node
	Drift      Kind = "clock drifts" // of a node
	DriftAll   Kind = "clocks drift" // of a region
	StandStill Kind = "clock stands still"

	JoinEvent Kind = "region joins"  // the orders
	Leave     Kind = "region leaves" // the orders, for a while
	Alter     Kind = "an index comes or goes in"
)

// String describes an event.
func (e Event) String() string {
	at := func(region, node int) string { return fmt.Sprintf("%s-%d", regionNames[region], node+1) }
	s := fmt.Sprintf("%8v  %s", e.At, e.Kind)
	if e.Role != "" {
		return fmt.Sprintf("%s: the %s of %s", s, e.Role, regionNames[e.Region])
	}
	switch e.Kind {
	case Kill, PowerLoss, Restart, Copy, PutBack, LoseDisk, Boot, CutNode, Blink, Handover, StandStill, DrainNode, RemoveNode, DiskFull:
		return s + " " + at(e.Region, e.Node)
	case DamageFile:
		return fmt.Sprintf("%s %s: %v", s, at(e.Region, e.Node), e.Damage)
	case KillLeader:
		return fmt.Sprintf("%s of partition %d of %s", s, e.Node, regionNames[e.Region])
	case CutPath, CutWay, Reset:
		return s + " " + at(e.Region, e.Node) + " " + at(e.Other, e.OtherNode)
	case CutRegions, CutWayRegion, HealPair:
		return s + " " + regionNames[e.Region] + " " + regionNames[e.Other]
	case Distance:
		return fmt.Sprintf("%s %s %s %v", s, regionNames[e.Region], regionNames[e.Other], e.Amount)
	case Bandwidth:
		return fmt.Sprintf("%s %s to %s: %d B/s", s, regionNames[e.Region], regionNames[e.Other], e.Rate)
	case Disk, Clock, Drift:
		return fmt.Sprintf("%s %s %v", s, at(e.Region, e.Node), e.Amount)
	case ClockAll, DriftAll, Leave, StoreSlow:
		return fmt.Sprintf("%s %s %v", s, regionNames[e.Region], e.Amount)
	case Loss:
		return fmt.Sprintf("%s in %s %+v", s, regionNames[e.Region], e.Weather)
	case destinationsDown, destinationsSlow, destinationsLossy, destinationsPartial, requestStalls:
		return fmt.Sprintf("%s for %v", s, e.Amount)
	case HealRegions, KillStrongLeader, Convert, DeleteReplicas:
		return s
	default:
		return s + " " + regionNames[e.Region]
	}
}

// Year is how far a clock is ahead that is wrong for once.
const Year = 365 * 24 * time.Hour

// Draw makes the plan of a seed. A storm lasts from ten to thirty seconds where
// no length is given.
func Draw(seed uint64, storm time.Duration) Plan {
	r := rand.New(rand.NewPCG(seed, 0x5eed))
	if drawn := 10*time.Second + upTo(r, 20*time.Second); storm == 0 {
		storm = drawn
	}
	p := Plan{
		Seed: seed,
		// More than three cost more, so there are as many seeds with fewer.
		Regions:    []int{2, 2, 2, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5}[rand.New(rand.NewPCG(seed, 0x4e91)).IntN(16)],
		Partitions: 1 + r.IntN(2),
		Derive:     seed%2 == 0,
		Forget:     seed%3 > 0,
		Compare:    seed%4 == 1,
		Network: Distances{
			Near: upTo(r, 500*time.Microsecond), NearJitter: 1 + upTo(r, time.Millisecond),
			Far: 5*time.Millisecond + upTo(r, 100*time.Millisecond), FarJitter: 1 + upTo(r, 30*time.Millisecond),
			Sync: upTo(r, 4*time.Millisecond),
		},
		Checkpoint: time.Second + upTo(r, 9*time.Second),
		Clients:    2 + r.IntN(3),
		Diarists:   1,
		Pause:      30*time.Millisecond + upTo(r, 120*time.Millisecond),
		Storm:      storm,
	}
	if r.IntN(2) == 0 {
		// Logs are cut soon, so that who was away gets a snapshot.
		p.Tuning = group.Tuning{SnapshotInterval: time.Second, SnapshotThreshold: 16, TrailingLogs: uint64(8 + r.IntN(64))}
	}
	d := drawer{Rand: r, plan: &p}
	p.Shared = p.Regions
	switch last := p.Regions - 1; r.IntN(4) {
	case 0:
		p.Shared--
		d.add(Event{At: upTo(r, storm/2), Kind: JoinEvent, Region: last})
	case 1:
		d.add(Event{At: upTo(r, storm/2), Kind: Leave, Region: last, Amount: upTo(r, 5*time.Second)})
	}
	d.storm()
	// What is still broken at the end of the storm is healed all at once.
	p.Tuning.AlwaysPriors = r.IntN(2) == 0
	if r.IntN(2) == 0 {
		// Leaders move about as often as they can.
		p.Leaders = placement.LeadTuning{Stay: time.Millisecond, Home: time.Second + upTo(r, 3*time.Second), Few: 1 + r.IntN(20)}
	}
	if r.IntN(2) == 0 {
		// The region follows its clocks soon when all of them jump.
		p.Clock = clock.Tuning{Every: 200 * time.Millisecond, JumpDelay: time.Second}
	}
	switch r.IntN(10) {
	case 0, 1:
		d.diskBack()
	case 2:
		d.diskLost()
	}
	if p.Derive {
		d.alters()
	}
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool { return e.At > storm })
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return p
}

// WithNight is the plan with a night of some hours in the middle of the storm, from whose beginning a
// region is cut off until the clients have worked again for a while. It costs as much as dozens without.
func (p Plan) WithNight() Plan {
	r := rand.New(rand.NewPCG(p.Seed, 0xda2c))
	night := Night{From: p.Storm / 2, For: time.Hour + upTo(r, 2*time.Hour)}
	at := slices.IndexFunc(p.Events, func(e Event) bool { return e.At > night.From })
	if at < 0 {
		at = len(p.Events)
	}
	for i := range p.Events[at:] {
		p.Events[at+i].At += night.For
	}
	p.Storm, p.Night = p.Storm+night.For, night
	p.Events = slices.Insert(p.Events, at, Event{At: night.From, Kind: Isolate, Region: r.IntN(p.Regions)})
	return p
}

func upTo(r *rand.Rand, d time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(d) + 1)).Round(time.Microsecond)
}

// drawer draws the events of a plan.
type drawer struct {
	*rand.Rand
	plan *Plan
}

// mishap is something that can go wrong: it adds its events.
type mishap struct {
	share int
	draw  func(d *drawer, at, end time.Duration)
}

// mishaps are all, with how often they happen.
var mishaps = []mishap{
	{6, (*drawer).kill},
	{3, (*drawer).killRegion},
	{3, (*drawer).restart},
	{6, (*drawer).cutNear},
	{5, (*drawer).cutFar},
	{2, (*drawer).reset},
	{3, (*drawer).blink},
	{4, (*drawer).loss},
	{2, (*drawer).disk},
	{2, (*drawer).distance},
	{3, (*drawer).clock},
	{2, (*drawer).farClock},
	{2, (*drawer).drift},
	{2, (*drawer).handover},
}

// storm draws mishaps for the whole storm. Each seed knows only some of them,
// so that rare ones meet without the common ones between.
func (d *drawer) storm() {
	var known []mishap
	for _, m := range mishaps {
		if d.IntN(2) == 0 {
			known = append(known, m)
		}
	}
	if len(known) == 0 {
		known = mishaps
	}
	shares := 0
	for _, m := range known {
		shares += m.share
	}
	gap := 500*time.Millisecond + upTo(d.Rand, 4*time.Second)
	for at := upTo(d.Rand, gap); at < d.plan.Storm; at += upTo(d.Rand, 2*gap) {
		pick := d.IntN(shares)
		for _, m := range known {
			if pick -= m.share; pick < 0 {
				m.draw(d, at, at+d.length())
				break
			}
		}
	}
}

// length is how long a mishap lasts: mostly short, sometimes long.
func (d *drawer) length() time.Duration {
	if d.IntN(4) == 0 {
		return 5*time.Second + upTo(d.Rand, 20*time.Second)
	}
	return 100*time.Millisecond + upTo(d.Rand, 5*time.Second)
}

func (d *drawer) add(events ...Event) { d.plan.Events = append(d.plan.Events, events...) }

func (d *drawer) region() int { return d.IntN(d.plan.Regions) }

func (d *drawer) node() int { return d.IntN(nodesPerRegion) }

// pair draws two numbers below n.
func (d *drawer) pair(n int) (a, b int) {
	a, b = d.IntN(n), d.IntN(n-1)
	if b >= a {
		b++
	}
	return a, b
}

func (d *drawer) kill(at, end time.Duration) {
	e := Event{At: at, Kind: []Kind{Kill, PowerLoss, KillLeader}[d.IntN(3)], Region: d.region(), Node: d.node()}
	d.add(e, Event{At: end, Kind: BootAll, Region: e.Region})
}

func (d *drawer) killRegion(at, end time.Duration) {
	e := Event{At: at, Kind: []Kind{KillAll, PowerLossAll}[d.IntN(2)], Region: d.region()}
	d.add(e)
	if d.IntN(2) == 0 {
		d.add(Event{At: end, Kind: BootAll, Region: e.Region})
		return
	}
	for n := range nodesPerRegion {
		d.add(Event{At: end + upTo(d.Rand, 3*time.Second), Kind: Boot, Region: e.Region, Node: n})
	}
}

func (d *drawer) restart(at, end time.Duration) {
	e := Event{At: at, Kind: Restart, Region: d.region(), Node: d.node()}
	d.add(e, Event{At: end, Kind: Boot, Region: e.Region, Node: e.Node})
}

func (d *drawer) cutNear(at, end time.Duration) {
	e := Event{At: at, Kind: []Kind{CutPath, CutWay, CutNode}[d.IntN(3)], Region: d.region()}
	e.Other = e.Region
	e.Node, e.OtherNode = d.pair(nodesPerRegion)
	d.add(e, Event{At: end, Kind: HealNodes, Region: e.Region})
}

func (d *drawer) cutFar(at, end time.Duration) {
	e := Event{At: at, Kind: []Kind{CutRegions, CutWayRegion, Isolate}[d.IntN(3)]}
	e.Region, e.Other = d.pair(d.plan.Regions)
	d.add(e, Event{At: end, Kind: HealRegions})
}

func (d *drawer) reset(at, _ time.Duration) {
	e := Event{At: at, Kind: Reset, Region: d.region(), Other: d.region()}
	e.Node, e.OtherNode = d.pair(nodesPerRegion)
	d.add(e)
}

// blink lets the links of a node go and come back, a few times in a row.
func (d *drawer) blink(at, end time.Duration) {
	e := Event{At: at, Kind: Blink, Region: d.region(), Node: d.node()}
	for at < end {
		dark := 20*time.Millisecond + upTo(d.Rand, 700*time.Millisecond)
		e.At = at
		d.add(e, Event{At: at + dark, Kind: HealNodes, Region: e.Region})
		at += dark + upTo(d.Rand, 2*time.Second)
	}
}

func (d *drawer) loss(at, end time.Duration) {
	e := Event{At: at, Kind: Loss, Region: d.region(), Weather: Weather{
		Drop: d.IntN(60), Copy: d.IntN(60), Delay: d.IntN(200), DelayUpTo: upTo(d.Rand, 2*time.Second),
	}}
	d.add(e, Event{At: end, Kind: Loss, Region: e.Region})
}

func (d *drawer) disk(at, end time.Duration) {
	e := Event{At: at, Kind: Disk, Region: d.region(), Node: d.node(), Amount: 10*time.Millisecond + upTo(d.Rand, 2*time.Second)}
	d.add(e)
	e.At, e.Amount = end, d.plan.Network.Sync
	d.add(e)
}

func (d *drawer) distance(at, end time.Duration) {
	e := Event{At: at, Kind: Distance, Amount: 100*time.Millisecond + upTo(d.Rand, 2*time.Second)}
	e.Region, e.Other = d.pair(d.plan.Regions)
	d.add(e)
	e.At, e.Amount = end, d.plan.Network.Far
	d.add(e)
}

// clock lets a clock jump, and jump back.
func (d *drawer) clock(at, end time.Duration) {
	most := []time.Duration{400 * time.Millisecond, 400 * time.Millisecond, 5 * time.Second, 30 * time.Second}[d.IntN(4)]
	e := Event{At: at, Kind: []Kind{Clock, ClockAll}[d.IntN(2)], Region: d.region(), Node: d.node()}
	e.Amount = upTo(d.Rand, 2*most) - most
	d.add(e)
	e.At, e.Amount = end, 0
	d.add(e)
}

// farClock lets the clock of a node be far off for a while. It is the same node
// each time: of three clocks, two are to be trusted.
func (d *drawer) farClock(at, end time.Duration) {
	region := d.region()
	e := Event{At: at, Kind: Clock, Region: region, Node: (int(d.plan.Seed) + region) % nodesPerRegion}
	e.Amount = []time.Duration{Year, -time.Hour}[d.IntN(2)]
	if d.IntN(3) == 0 {
		e.Kind = StandStill
	}
	d.add(e)
	e.At, e.Kind, e.Amount = end, Clock, 0
	d.add(e)
}

// drift lets clocks go too fast or too slow for a while.
func (d *drawer) drift(at, end time.Duration) {
	which := d.IntN(2)
	e := Event{At: at, Kind: []Kind{Drift, DriftAll}[which], Region: d.region(), Node: d.node(), Amount: upTo(d.Rand, 20*time.Second) - 10*time.Second}
	d.add(e)
	e.At, e.Kind, e.Amount = end, []Kind{Clock, ClockAll}[which], 0
	d.add(e)
}

func (d *drawer) handover(at, _ time.Duration) {
	d.add(Event{At: at, Kind: Handover, Region: d.region(), Node: d.node()})
}

// diskBack puts the disk of one node back to an earlier copy, while another node has
// missed what was written since and the third is down. Nothing else happens to the nodes
// of the region: what nobody remembers who is there cannot be noticed.
func (d *drawer) diskBack() {
	region := d.region()
	d.plan.Events = slices.DeleteFunc(d.plan.Events, func(e Event) bool { return e.Region == region && e.ends() || e.Kind == requestStalls })
	nodes := d.Perm(nodesPerRegion)
	back, stale, ahead := nodes[0], nodes[1], nodes[2]
	at := time.Duration(0)
	then := func(wait time.Duration, kind Kind, node int) {
		at += wait
		d.add(Event{At: at, Kind: kind, Region: region, Node: node})
	}
	some := func() time.Duration { return time.Second + upTo(d.Rand, 2*time.Second) }
	away, comes := Kill, Boot
	if d.IntN(2) == 0 {
		then(some(), Restart, back)
		then(100*time.Millisecond, Copy, back)
		then(100*time.Millisecond, Boot, back)
		at += 2 * time.Second // until the others have noted that it has started again
	} else {
		then(some(), Copy, back)
		away, comes = CutNode, HealNodes // it remembers how far the log had come
	}
	then(some(), away, stale)
	then(some(), Kill, ahead)
	then(0, PutBack, back)
	then(0, comes, stale)
	then(upTo(d.Rand, time.Second), Boot, back)
	then(2*some(), Boot, ahead)
}

// diskLost takes the disk of one node away for good. It comes back with an empty one.
func (d *drawer) diskLost() {
	e := Event{At: upTo(d.Rand, d.plan.Storm/2), Kind: LoseDisk, Region: d.region(), Node: d.node()}
	d.add(e)
	e.At, e.Kind = e.At+upTo(d.Rand, 5*time.Second), Boot
	d.add(e)
}

// ends reports whether an event has to do with processes of a region, or with what is
// between its nodes.
func (e *Event) ends() bool {
	switch e.Kind {
	case Kill, PowerLoss, KillLeader, KillAll, PowerLossAll, Restart, Boot, BootAll, CutNode, Blink, HealNodes, Loss, Disk:
		return true
	case CutPath, CutWay, Reset:
		return e.Other == e.Region
	}
	return false
}
