package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// DrawDelivery makes the plan of a seed for the features that follow a table's changes or its traffic.
// Successive seeds have a strong table, one region, and a global table. The faults are those of
// DrawBackups, outages of the destinations and, in half of the runs, splits.
func DrawDelivery(seed uint64, storm time.Duration) Plan {
	p := DrawBackups(seed, cmp.Or(storm, 45*time.Second))
	p.Workloads = namesOf(exports, triggers, kinesis, zeroETL, autoScaling)
	d := drawer{Rand: rand.New(rand.NewPCG(seed, 0xde11)), plan: &p}
	if p.Strong == nil {
		p.Regions = int(seed % 3)
		p.Shared = min(p.Shared, p.Regions)
	}
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool {
		// The destinations need a table that accepts writes before the storm.
		return e.Kind == Convert || e.Region >= p.Regions || e.Other >= p.Regions && e.Kind != Alter
	})
	if !p.has(PutBack) { // see diskBack
		for _, fault := range []func(at, end time.Duration){d.kill, d.cutNear} {
			at := d.early()
			fault(at, min(at+d.length(), p.Storm))
		}
	}
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	if d.IntN(2) == 0 {
		p = p.withSplits(seed)
		p.Workloads = append(p.Workloads, splits.name)
	}
	p.long = d.IntN(3*p.Regions) == 0
	d.maxUnits()
	for i, kind := range d.Perm(len(destinationFaults)) {
		share := p.Storm / time.Duration(len(destinationFaults))
		from := time.Duration(i)*share + upTo(d.Rand, share/2)
		d.add(Event{At: from, Kind: destinationFaults[kind], Amount: min(share/2+d.length(), p.Storm-from)})
	}
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return p
}
