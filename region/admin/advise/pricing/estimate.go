package pricing

import (
	"slices"
	"sort"
)

const (
	// HoursPerMonth is a twelfth of a year.
	HoursPerMonth = 730
	// BlockUnits is the number of capacity units that are reserved together.
	BlockUnits = 100
	// itemOverhead is the bytes that AWS bills for each item and index entry beyond its size.
	itemOverhead = 100
)

// Usage is what one replica of a table consumes and stores.
type Usage struct {
	Loads []Load
	// Items and Bytes include the indexes.
	Items, Bytes int64
	// Regions is the number of replicas. Each is assumed to have the same writes and storage, but
	// only one to have reads.
	Regions    int
	StandardIA bool
}

// Load is the reads or the writes of a table or of a global secondary index.
type Load struct {
	Index string
	Write bool
	// Minutes has the units consumed in each minute, and is not empty. All loads end together.
	Minutes []float64
}

// The names of the plans.
const (
	OnDemand          = "on-demand"
	Provisioned       = "provisioned"
	ReservedOneYear   = "reserved-1-year"
	ReservedThreeYear = "reserved-3-year"
)

// Plan is the cost per month with one way to pay.
type Plan struct {
	Name string `json:"name"`
	// Reads and Writes include the indexes. The writes to a global table itself are ReplicatedWrites.
	Reads            float64 `json:"reads"`
	Writes           float64 `json:"writes"`
	ReplicatedWrites float64 `json:"replicatedWrites"`
	Storage          float64 `json:"storage"`
	Total            float64 `json:"total"`
	// ReadBlocks and WriteBlocks are the cheapest reservation, over all regions. Upfront is paid
	// once for them, and is spread over the term in the monthly figures.
	ReadBlocks  int     `json:"readBlocks,omitempty"`
	WriteBlocks int     `json:"writeBlocks,omitempty"`
	Upfront     float64 `json:"upfront,omitempty"`
}

// Estimate returns the plans, without the reserved ones for Standard-IA, and the replay of each
// load on which all but OnDemand are based.
func Estimate(u Usage, p Prices) ([]Plan, []Replay) {
	class := p.Standard
	if u.StandardIA {
		class = p.StandardIA
	}
	storage := float64(u.Regions) * float64(u.Bytes+itemOverhead*u.Items) / (1 << 30) * class.Storage
	onDemand, provisioned := Plan{Name: OnDemand, Storage: storage}, Plan{Name: Provisioned, Storage: storage}
	var replays, reads, writes []Replay
	for _, load := range u.Loads {
		r := replay(load)
		replays = append(replays, r)
		u.charge(&onDemand, load, mean(load.Minutes)*60*HoursPerMonth/1e6, class.OnDemand)
		u.charge(&provisioned, load, r.AverageCapacity*HoursPerMonth, class.Provisioned)
		switch {
		case !load.Write:
			reads = append(reads, r)
		case !u.replicated(load):
			writes = append(writes, r)
		}
	}
	plans := []Plan{onDemand, provisioned}
	if !u.StandardIA {
		pools := pools{reads: pool(reads), writes: pool(writes), rates: class.Provisioned, regions: u.Regions}
		plans = append(plans,
			pools.reserve(provisioned, ReservedOneYear, p.OneYear, 12),
			pools.reserve(provisioned, ReservedThreeYear, p.ThreeYear, 36))
	}
	for i := range plans {
		plan := &plans[i]
		plan.Total = plan.Reads + plan.Writes + plan.ReplicatedWrites + plan.Storage
	}
	return plans, replays
}

// replicated reports whether a load is billed in replicated write units. An index's writes never are.
func (u Usage) replicated(load Load) bool { return u.Regions > 1 && load.Write && load.Index == "" }

func (u Usage) charge(plan *Plan, load Load, quantity float64, rates Rates) {
	switch {
	case !load.Write:
		plan.Reads += quantity * rates.Read
	case u.replicated(load):
		plan.ReplicatedWrites += float64(u.Regions) * quantity * rates.ReplicatedWrite
	default:
		plan.Writes += float64(u.Regions) * quantity * rates.Write
	}
}

// pools is the capacity per minute that a reservation can cover, which is shared by a table and its indexes.
type pools struct {
	reads, writes []float64
	rates         Rates
	regions       int
}

// pool adds up capacities. An index counts with its average in the minutes before it existed.
func pool(replays []Replay) []float64 {
	var minutes int
	for _, r := range replays {
		minutes = max(minutes, len(r.capacity))
	}
	total := make([]float64, minutes)
	for _, r := range replays {
		first := minutes - len(r.capacity)
		for i := range total {
			if i < first {
				total[i] += r.AverageCapacity
			} else {
				total[i] += r.capacity[i-first]
			}
		}
	}
	return total
}

// reserve returns the provisioned plan with the cheapest reservation of a term.
func (p pools) reserve(plan Plan, name string, term Term, months float64) Plan {
	readBlocks, reads := cheapest(p.reads, p.rates.Read, term.Read.monthly(months))
	writeBlocks, writes := cheapest(p.writes, p.rates.Write, term.Write.monthly(months))
	plan.Name = name
	plan.ReadBlocks, plan.Reads = readBlocks, reads
	plan.WriteBlocks, plan.Writes = p.regions*writeBlocks, float64(p.regions)*writes
	plan.Upfront = float64(plan.ReadBlocks)*term.Read.Upfront + float64(plan.WriteBlocks)*term.Write.Upfront
	return plan
}

func (b Block) monthly(months float64) float64 { return b.Upfront/months + b.Hourly*HoursPerMonth }

// cheapest returns the number of blocks with the lowest monthly cost, and that cost.
func cheapest(capacity []float64, unitHour, blockMonth float64) (int, float64) {
	if len(capacity) == 0 {
		return 0, 0
	}
	cost := func(blocks int) float64 {
		var uncovered float64
		for _, units := range capacity {
			uncovered += max(0, units-float64(blocks)*BlockUnits)
		}
		return float64(blocks)*blockMonth + uncovered/float64(len(capacity))*HoursPerMonth*unitHour
	}
	// Each block covers no more than the one before, so the first that saves nothing ends the search.
	enough := int(slices.Max(capacity)/BlockUnits) + 1
	blocks := sort.Search(enough, func(n int) bool { return cost(n+1) >= cost(n) })
	return blocks, cost(blocks)
}

func mean(values []float64) float64 {
	var total float64
	for _, v := range values {
		total += v
	}
	return total / float64(len(values))
}
