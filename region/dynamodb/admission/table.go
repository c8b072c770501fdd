package admission

import "time"

// gate is one of a table's limits. Each has a queue.
type gate uint8

const (
	writeGate   gate = iota // the rate of writes, under storage debt
	requestGate             // the concurrency of requests, while the CPU is saturated
	scanGate                // the concurrency and CPU time of long reads
	gates
)

func (g gate) resource() Resource {
	if g == writeGate {
		return Storage
	}
	return CPU
}

const (
	// From a Pressure.Busy of contendedBusy, wasted work delays other work. From saturated, the CPU is the
	// bottleneck. Requests that return together from a sync or another region easily reach the first.
	contendedBusy, saturated = 0.4, 0.85
	// targetLatency is how much work may be in progress, as the time needed to finish it. That leaves room
	// for a slow disk or a distant quorum, and for large Raft batches, which can double the throughput.
	targetLatency = 150 * time.Millisecond
	// requestsPerCPU is the least concurrency of a node.
	requestsPerCPU = 48

	// Writes are paced above pacedDebt, but never below minWriteRate, in cost per second and table.
	pacedDebt    = 0.5
	minWriteRate = 400
)

// table is the state of one table. Controller.mu guards it.
type table struct {
	queues [gates]queue
	// account is nil until the first request. inTurns says which of its turns list the table.
	account *account
	inTurns [gates]bool
	// completed counts requests; served and written count cost.
	completed, served, written rate
	// The table counts as having short requests until shortUntil, and long reads until scanUntil.
	lastUsed, shortUntil, scanUntil time.Duration
	// unsampledShort is the time of the last short request while the controller's clock stood still.
	unsampledShort time.Time

	requests slots
	// limit bounds requests, unless it is 0. Those within guaranteed pass regardless, except in the
	// busiest table, where they would pile up whenever the node slows down.
	limit      float64
	guaranteed bucket
	busiest    bool

	writes bucket

	scans     slots
	scanSlots int
	// scanTime is in CPU seconds.
	scanTime bucket
}

func (t *table) open(g gate, now time.Duration) bool {
	switch g {
	case writeGate:
		return t.writes.available(now)
	case requestGate:
		return t.limit == 0 || !t.busiest && t.guaranteed.available(now) || float64(t.requests.held()) < t.limit
	default:
		return t.scanTime.available(now) && t.scans.held() < t.scanSlots
	}
}

func (t *table) take(g gate, cost float64) lease {
	switch g {
	case writeGate:
		t.writes.spend(cost)
		t.written.add(cost)
		return 0
	case requestGate:
		if t.guaranteed.tokens > 0 {
			t.guaranteed.spend(cost)
		}
		return t.requests.acquire()
	default:
		return t.scans.acquire()
	}
}

func (t *table) count(k *Ticket) {
	t.completed.add(1)
	t.served.add(k.cost)
}

// adjust sets all limits for the next interval. waits says that requests wait for the concurrency limit.
func (t *table) adjust(p Pressure, n totals, peakWrites float64, waits, age bool) {
	t.adjustLimit(p, n, waits)
	t.adjustWrites(p.Debt, peakWrites)
	t.adjustScans(p, n)
	if age {
		t.requests.age()
		t.scans.age()
	}
}

// lift removes the limits, and forgets the rates.
func (t *table) lift(cpus int) {
	*t = table{account: t.account, inTurns: t.inTurns, requests: t.requests, scans: t.scans, scanSlots: cpus, lastUsed: t.lastUsed}
}

func (t *table) resetRates() { t.completed, t.served, t.written = rate{}, rate{}, rate{} }

func (t *table) scanning(now time.Duration) bool {
	return t.scanUntil > now || len(t.queues[scanGate].waiters) > 0
}

// adjustLimit sets the concurrency limit. It derives from the busiest table's throughput, so every
// table may have as much work in progress as that one.
func (t *table) adjustLimit(p Pressure, n totals, waits bool) {
	cost := max(1, t.served.perSecond/max(t.completed.perSecond, 1))
	floor := requestsPerCPU * float64(n.cpus) * n.top / max(n.served, n.top)
	floor /= min(max(cost/writeCost, 1), 4) // batches fill Raft entries with fewer requests
	target := max(2, floor, n.top*targetLatency.Seconds()/cost)
	t.guaranteed.perSecond = n.top / 2
	t.busiest = t.served.perSecond >= n.top
	switch {
	case p.Busy >= saturated:
		t.limit = max(target, t.limit*0.85)
	case waits:
		t.limit *= 1.25
	default:
		t.limit = 0
	}
}

// adjustWrites sets the write rate: unlimited at pacedDebt, the peak halfway from there to 1, and the
// minimum at 1. All tables get the same rate, so the heaviest writers slow down first.
func (t *table) adjustWrites(debt, peak float64) {
	if debt <= pacedDebt {
		t.writes = bucket{}
		return
	}
	t.writes.perSecond = max(minWriteRate, peak*(1-debt)/(debt-pacedDebt))
}
