package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// The kinds of events that need Plan.Splits.
const (
	// Split divides a partition. Other selects the table, and Node the partition.
	Split Kind = "split in"
	// Grow starts the region's spare machine, to which the balancer then moves peers.
	Grow Kind = "a node joins"
)

// maxSplits bounds the splits of a plan, because every group costs CPU time.
const maxSplits = 10

// DrawSplits makes the plan of a seed for a run with splits. Of eight successive seeds, six have the
// faults of Draw, one those of DrawStrong, and one those of DrawBackups.
func DrawSplits(seed uint64, storm time.Duration) Plan {
	switch seed % 8 {
	case 6:
		return DrawStrong(seed/8, storm).withSplits(seed)
	case 7:
		return DrawBackups(seed/8, storm).withSplits(seed)
	}
	return Draw(seed, storm).withSplits(seed)
}

// withSplits adds splits, moves and hibernation. Most splits begin just before a fault in their
// region, so that the fault hits one of their stages.
func (p Plan) withSplits(seed uint64) Plan {
	d := drawer{Rand: rand.New(rand.NewPCG(seed, 0x5b11)), plan: &p}
	p.Seed, p.Splits = seed, true
	duration := p.splitTime()
	faults := slices.DeleteFunc(slices.Clone(p.Events), func(e Event) bool { return e.heals() })
	d.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	faults = faults[:min(len(faults), maxSplits-2)]
	// A rollback is most dangerous if a split lies between the copy and the rollback.
	for _, e := range p.Events {
		if e.Kind == Copy {
			faults = append(faults, Event{At: e.At + duration + upTo(d.Rand, time.Second), Region: e.Region})
		}
	}
	for _, e := range faults {
		d.split(max(0, e.At-upTo(d.Rand, duration)), e.Region)
	}
	for range 2 {
		d.split(d.early(), d.region())
	}
	d.movesAndHibernation()
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return p
}

// splitTime is about how long a split takes.
func (p *Plan) splitTime() time.Duration {
	duration := 20 * (p.Network.Sync + p.Network.Near + p.Network.NearJitter)
	if p.Strong != nil {
		duration += 20 * p.Network.Far
	}
	return duration
}

func (d *drawer) movesAndHibernation() {
	// The removal of a node needs the spare machine.
	if d.plan.Strong == nil && d.IntN(2) == 0 && !d.plan.has(DrainNode, RemoveNode) {
		d.add(Event{At: d.early(), Kind: Grow, Region: d.region()})
	}
	if d.IntN(2) == 0 {
		d.plan.Tuning.HibernateAfter = time.Second + upTo(d.Rand, 2*time.Second)
	}
}

func (d *drawer) split(at time.Duration, region int) {
	d.add(Event{At: at, Kind: Split, Region: region, Other: d.IntN(2), Node: d.IntN(nodesPerRegion)})
}

// heals reports whether an event ends a fault.
func (e *Event) heals() bool {
	return slices.Contains([]Kind{Boot, BootAll, HealNodes, HealRegions, HealPair, DisksFreed, StoreUp}, e.Kind)
}
