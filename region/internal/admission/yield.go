package admission

// The usual concurrency limit keeps the CPU saturated, for the sake of large Raft batches. Other tables'
// requests then wait behind that work at every step. So beside light tables, a table that is far beyond
// its capacity yields: its limit falls until the CPU has no standing queue.

const (
	// A table yields once requests have arrived at yieldRatio times their completions for yieldAfter
	// intervals. It stops when they fall below resumeRatio times its capacity.
	yieldRatio, resumeRatio = 2, 1.25
	yieldAfter              = 10
	// It also stops after yieldFor intervals, so that a capacity that was measured too low is corrected.
	yieldFor = 600
	// The other tables are light if together they take less than lightShare of its capacity.
	lightShare = 0.25
	// It keeps yieldedShare of its capacity, in case the CPU is busy for another reason.
	yieldedShare = 1.0 / 3
)

// yield is the state of a table that yields, or is about to.
type yield struct {
	intervals int
	// requests and cost are the table's capacity per second: its mean during the first yieldAfter intervals.
	requests, cost float64
}

// adjustYield sets the limit of a table that yields, and reports whether it does. usual is its limit otherwise.
func (t *table) adjustYield(p Pressure, n totals, usual float64) bool {
	y := &t.yield
	yielding := y.intervals >= yieldAfter
	threshold, capacity := yieldRatio*t.completed.perSecond, t.served.perSecond
	if yielding {
		threshold, capacity = resumeRatio*y.requests, y.cost
	}
	besideLight := p.Shared && n.served-t.served.perSecond < lightShare*capacity
	overloaded := t.limit > 0 && t.queues[requestGate].shedding && t.arrived.perSecond > threshold
	if y.intervals++; !besideLight || !overloaded || y.intervals > yieldFor {
		if *y = (yield{}); yielding {
			t.limit, t.streak = max(t.limit, usual), 0
		}
		return false
	}
	switch {
	case !yielding:
		y.requests += t.completed.perSecond / yieldAfter
		y.cost += t.served.perSecond / yieldAfter
	case t.served.perSecond < yieldedShare*y.cost:
		t.limit = min(t.limit+max(1, t.limit/4), usual)
	case p.Busy >= saturated:
		t.limit = max(1, t.limit*0.7)
	default:
		t.limit = min(t.limit*1.25, usual)
	}
	return yielding
}
