package sim

import (
	"cmp"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"time"
)

// DrawCombined makes the plan of a seed in which several workloads use the same tables under several
// classes of faults. Each workload and class has its own random numbers, so a new one changes little
// in the plans of existing seeds.
func DrawCombined(seed uint64, storm time.Duration) Plan {
	base, r := Draw(seed, 0), randomFor(seed, "plan")
	p := Plan{
		Seed: seed, Partitions: 1 + r.IntN(2), combined: true,
		Network: base.Network, Tuning: base.Tuning, Leaders: base.Leaders, Clock: base.Clock, Checkpoint: base.Checkpoint,
		Clients: 1, Diarists: 1, Pause: 150*time.Millisecond + upTo(r, 150*time.Millisecond),
		Storm: cmp.Or(storm, 8*time.Second+upTo(r, 8*time.Second)),
	}
	// Each region costs CPU time.
	switch n := r.IntN(100); {
	case n < 25:
		p.Regions, p.Shared = 1, 1
	case n < 75:
		p.Regions, p.Shared = 2, 2
	case n < 85:
		p.Regions, p.Shared = 3, 3
	default:
		p.Regions, p.Strong = strongRegions, &StrongPlan{Scenario: "combined", Witness: r.IntN(2) == 0}
	}
	chosen := withNeeds(slices.DeleteFunc(slices.Clone(workloads), func(k *workloadKind) bool {
		return !supports(k.tables, p.tableKind()) || randomFor(seed, "select "+k.name).IntN(100) >= k.percent
	}))
	p.Workloads = namesOf(chosen...)
	p.drawFaults()
	for _, k := range chosen {
		if k.draw != nil {
			k.draw(&drawer{Rand: randomFor(seed, "draw "+k.name), plan: &p})
		}
	}
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	if len(p.Events) > 0 {
		p.Storm = max(p.Storm, p.Events[len(p.Events)-1].At)
	}
	return p
}

// randomFor returns a seed's random numbers for one purpose.
func randomFor(seed uint64, purpose string) *rand.Rand {
	h := fnv.New64a()
	h.Write([]byte(purpose))
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}

// faultClass is a kind of fault as combined plans select it and reports name it.
type faultClass struct {
	name string
	// kinds is the events that begin it. If matches is set, it must accept them too.
	kinds   []Kind
	matches func(Event) bool
	// tables is the kinds of shared table with which it can occur, or nil for all.
	tables []tableKind
	// hits, if set, is the workloads of which a plan needs one for the fault to have any effect.
	hits []*workloadKind
	// mayMiss is set if it can find its target down or idle. Reports then count it only after World.notice.
	mayMiss bool

	// draw adds one occurrence. A class has drawOnce instead if it destroys a copy of the data. Plans have at
	// most one of those, because two could lose acknowledged writes.
	draw     func(d *drawer, at, end time.Duration)
	drawOnce func(*drawer)
}

var faultClasses = []faultClass{
	{name: "node crash", kinds: []Kind{Kill, PowerLoss, KillLeader, KillStrongLeader}, mayMiss: true, draw: (*drawer).kill},
	{name: "region crash", kinds: []Kind{KillAll, PowerLossAll}, mayMiss: true, draw: (*drawer).killRegion},
	{name: "restart", kinds: []Kind{Restart}, mayMiss: true, draw: (*drawer).restart},
	{name: "leader transfer", kinds: []Kind{Handover}, mayMiss: true, draw: (*drawer).handover},

	{name: "partition in a region", kinds: []Kind{CutPath, CutWay, CutNode}, draw: (*drawer).cutNear},
	{name: "partition between regions", kinds: []Kind{CutRegions, CutWayRegion, Isolate}, tables: acrossRegions, draw: (*drawer).cutFar},
	{name: "connection reset", kinds: []Kind{Reset}, mayMiss: true, draw: (*drawer).reset},
	{name: "flapping links", kinds: []Kind{Blink}, draw: (*drawer).blink},
	{name: "message loss", kinds: []Kind{Loss}, draw: (*drawer).loss},
	{name: "stall during a request", kinds: []Kind{requestStalls}, hits: []*workloadKind{collections, transactions, strongTransactions}, mayMiss: true, draw: (*drawer).stalls},
	{name: "slow link", kinds: []Kind{Distance}, tables: acrossRegions, draw: (*drawer).distance},

	{name: "clock jump", kinds: []Kind{Clock, ClockAll}, draw: (*drawer).clock,
		matches: func(e Event) bool { return e.Amount != 0 && e.Amount.Abs() < time.Minute }},
	{name: "wrong clock", kinds: []Kind{Clock, StandStill}, draw: (*drawer).farClock,
		matches: func(e Event) bool { return e.Amount.Abs() >= time.Minute }},
	{name: "clock drift", kinds: []Kind{Drift, DriftAll}, draw: (*drawer).drift},

	{name: "slow disk", kinds: []Kind{Disk}, draw: (*drawer).disk},
	{name: "full disk", kinds: []Kind{DiskFull, DisksFull}, mayMiss: true, draw: (*drawer).fullDisk},
	{name: "object store failure", kinds: storeFaults, hits: []*workloadKind{archive, bulkPut}, mayMiss: true, draw: (*drawer).storeFault},
	{name: "destination failure", kinds: destinationFaults, hits: []*workloadKind{triggers, kinesis, zeroETL}, mayMiss: true, draw: (*drawer).destinationFault},

	{name: "disk rollback", kinds: []Kind{PutBack}, drawOnce: (*drawer).anyRollback},
	{name: "disk loss", kinds: []Kind{LoseDisk}, drawOnce: (*drawer).anyDiskLoss},
	{name: "damaged file", kinds: []Kind{DamageFile}, drawOnce: func(d *drawer) { d.damageFile(d.region()) }},
	{name: "node removal", kinds: []Kind{DrainNode, RemoveNode}, drawOnce: (*drawer).anyRemoval},
}

func (c *faultClass) includes(e Event) bool {
	return slices.Contains(c.kinds, e.Kind) && (c.matches == nil || c.matches(e))
}

// drawFaults adds the faults of a combined plan: about four classes, and in half of the plans one that destroys data.
func (p *Plan) drawFaults() {
	var destructive []faultClass
	for _, c := range faultClasses {
		d, percent := &drawer{Rand: randomFor(p.Seed, "fault "+c.name), plan: p}, 22
		if c.hits != nil {
			percent = 0
			if slices.ContainsFunc(c.hits, func(k *workloadKind) bool { return slices.Contains(p.Workloads, k.name) }) {
				percent = 40
			}
		}
		if c.drawOnce != nil {
			destructive = append(destructive, c)
		} else if supports(c.tables, p.tableKind()) && d.IntN(100) < percent {
			for range 1 + d.IntN(2) {
				at := upTo(d.Rand, p.Storm*9/10)
				c.draw(d, at, at+d.length())
			}
		}
	}
	d := &drawer{Rand: randomFor(p.Seed, "faults"), plan: p}
	if p.Strong != nil {
		d.aimAtVoters()
	}
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool { return e.At > p.Storm })
	if i := d.IntN(2 * len(destructive)); i < len(destructive) {
		destructive[i].drawOnce(d)
	}
}

func (d *drawer) fullDisk(at, end time.Duration) {
	e := Event{At: at, Kind: []Kind{DiskFull, DisksFull}[d.IntN(2)], Region: d.region(), Node: d.node()}
	d.add(e, Event{At: end, Kind: DisksFreed, Region: e.Region})
}

// storeFault hits one of the regions whose tables are archived.
func (d *drawer) storeFault(at, end time.Duration) {
	e := Event{At: at, Kind: storeFaults[d.IntN(len(storeFaults))], Region: d.region() % 2, Amount: upTo(d.Rand, 5*time.Second)}
	d.add(e, Event{At: end, Kind: StoreUp, Region: e.Region})
}

func (d *drawer) destinationFault(at, end time.Duration) {
	d.add(Event{At: at, Kind: destinationFaults[d.IntN(len(destinationFaults))], Amount: end - at})
}

func (d *drawer) anyRollback() {
	if d.plan.Strong != nil {
		d.rollBackVoter()
	} else {
		d.diskBack()
	}
}

func (d *drawer) anyDiskLoss() {
	if d.plan.Strong != nil {
		d.loseVoter()
	} else {
		d.diskLost()
	}
}

// anyRemoval spares the first node of a region that has the orders, because checkers read through it.
func (d *drawer) anyRemoval() {
	e := Event{At: d.early(), Kind: []Kind{DrainNode, RemoveNode}[d.IntN(2)], Region: d.region(), Node: 1 + d.IntN(nodesPerRegion-1)}
	if d.plan.Strong != nil {
		e.Role = Voter
	}
	d.add(e)
}
