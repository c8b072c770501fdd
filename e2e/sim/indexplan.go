package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// IndexPlan is the part of a Plan that only runs with partitioned indexes have.
type IndexPlan struct {
	// Migrated completes the migration before the storm. Otherwise an IndexesOn event starts it.
	Migrated bool
	// ScanItems is the size of a backfill's pages.
	ScanItems int
}

// The kinds of events that need an IndexPlan.
const (
	// IndexesOn and IndexesOff set the tag of a region's orders.
	IndexesOn  Kind = "partitioned indexes on in"
	IndexesOff Kind = "partitioned indexes off in"
	// SplitIndex divides a partition of a partitioned index, as soon as the region has one.
	SplitIndex Kind = "split of an index in"
	// DropBacklog loses changes on their way to an index, which must then be rebuilt.
	DropBacklog Kind = "backlog dropped in"
)

// DrawIndexes makes the plan of a seed for a run with partitioned indexes. It has the faults of Draw
// in two regions, and adds splits, moves, hibernation, full disks and dropped backlogs.
func DrawIndexes(seed uint64, storm time.Duration) Plan {
	r := rand.New(rand.NewPCG(seed, 0x1dec))
	var p Plan
	for p.Regions != 2 || !p.Derive {
		p = Draw(r.Uint64()>>1, storm)
	}
	p = p.withSplits(seed)
	p.Clients, p.Indexes = 2, &IndexPlan{Migrated: r.IntN(2) == 0, ScanItems: 1 + r.IntN(8)}
	for i := range p.Events {
		if e := &p.Events[i]; e.Kind == Split && e.Other == 0 {
			e.Kind = SplitIndex // instead of the ledger
		}
	}
	d := drawer{Rand: r, plan: &p}
	for region := range p.Regions {
		d.toggles(region)
	}
	d.add(Event{At: d.early(), Kind: SplitIndex, Region: d.region(), Node: d.node()})
	if d.IntN(4) == 0 {
		d.during(Event{At: upTo(r, p.Storm), Kind: []Kind{DiskFull, DisksFull}[d.IntN(2)], Region: d.region(), Node: d.node()}, DisksFreed)
	}
	if d.IntN(3) == 0 {
		d.add(Event{At: d.early(), Kind: DropBacklog, Region: d.region()})
	}
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return p
}

// toggles turns the option on in a region, and sometimes off and on again.
func (d *drawer) toggles(region int) {
	var at time.Duration
	then := func(kind Kind) {
		at += upTo(d.Rand, (d.plan.Storm-at)*2/3)
		d.add(Event{At: at, Kind: kind, Region: region})
	}
	if !d.plan.Indexes.Migrated {
		then(IndexesOn)
	}
	if d.IntN(3) > 0 {
		return
	}
	then(IndexesOff)
	if d.IntN(2) == 0 {
		then(IndexesOn)
	}
}

// mayDamageIndexes reports whether the faults of the plan excuse a rebuild in a region. Crashes,
// network partitions and lost disks do not. Neither does one wrong clock, unless the region restarts:
// it may then adopt that clock, and setting a commit clock back drops the journal.
func (p *Plan) mayDamageIndexes(region int) bool {
	var farClock, restarts bool
	for _, e := range p.Events {
		if e.Region != region {
			continue
		}
		switch e.Kind {
		case PutBack, DropBacklog:
			return true
		case Clock:
			farClock = farClock || e.Amount.Abs() > time.Minute
		case KillAll, PowerLossAll:
			restarts = true
		}
	}
	return farClock && restarts || p.phaseFault.damagesIndexes
}
