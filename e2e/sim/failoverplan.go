package sim

import (
	"math/rand/v2"
	"slices"
	"time"
)

// DrawFailover makes the plan of a seed for watermarks on the orders, and evacuations of a global ledger:
// three regions with the faults of Draw, and splits. In two of three runs, the last region joins the
// orders, or leaves and rejoins.
func DrawFailover(seed uint64, storm time.Duration) Plan {
	p := Draw(seed, storm)
	p.Workloads, p.evacuatesLedger = namesOf(watermarks, evacuation, splits, peerComparison), true
	d := drawer{Rand: rand.New(rand.NewPCG(seed, 0xfa11)), plan: &p}
	p.Regions, p.Shared, p.Partitions, p.Events = 3, 3, 2, nil
	// The checker needs tombstones, and anti-entropy repair could hide a missing write.
	p.Forget, p.Compare, p.Derive = false, false, false
	switch seed % 3 {
	case 1:
		p.Shared--
		d.add(Event{At: d.early(), Kind: JoinEvent, Region: 2})
	case 2:
		d.add(Event{At: d.early(), Kind: Leave, Region: 2, Amount: upTo(d.Rand, time.Second)})
	}
	d.storm()
	for _, fault := range []func(at, end time.Duration){d.kill, d.cutFar, d.clock} {
		at := upTo(d.Rand, p.Storm)
		fault(at, at+d.length())
	}
	for i := range p.strandAt {
		p.strandAt[i] = upTo(d.Rand, p.Storm)
	}
	p.Events = slices.DeleteFunc(p.Events, func(e Event) bool { return e.At > p.Storm })
	return p.withSplits(seed)
}
