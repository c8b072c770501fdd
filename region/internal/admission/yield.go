package admission

// The usual concurrency limit keeps the CPU saturated, for the sake of large Raft batches. Other tables'
// requests then wait behind that work at every step. So beside light tables, a table that is far beyond
// its capacity yields: its limit falls until the CPU has no standing queue.

const (
	// Rates come in bursts, so they are compared as means of yieldWindow intervals.
	yieldWindow = 10
	// A table yields once requests arrive at yieldRatio times its capacity, and until they fall below
	// resumeRatio times that.
	yieldRatio, resumeRatio = 2, 1.25
	// It also stops after yieldFor intervals, so that a capacity that was measured too low is corrected.
	yieldFor = 600
	// The other tables are light if together they take less than lightShare of its capacity.
	lightShare = 0.25
	// It keeps yieldedShare of its capacity, in case the CPU is busy for another reason.
	yieldedShare = 1.0 / 3
)

// throughput is per second. served and others are the cost of a table and of all other tables.
type throughput struct{ arrived, completed, served, others float64 }

// yield is the state of a table that sheds load beside another table.
type yield struct {
	intervals int
	active    bool
	// window is the mean of the current window. capacity is that of the last one before the table yielded.
	window, capacity throughput
}

// observe adds an interval, and decides at the end of a window whether to yield in the next.
func (y *yield) observe(t *table, n totals) {
	w := &y.window
	w.arrived += t.arrived.perSecond / yieldWindow
	w.completed += t.completed.perSecond / yieldWindow
	w.served += t.served.perSecond / yieldWindow
	w.others += (n.served - t.served.perSecond) / yieldWindow
	if y.intervals++; y.intervals%yieldWindow != 0 {
		return
	}
	ratio := resumeRatio
	if !y.active {
		ratio, y.capacity, y.intervals = yieldRatio, *w, 0
	}
	y.active = y.intervals < yieldFor && w.arrived > ratio*y.capacity.completed && w.others < lightShare*y.capacity.served
	*w = throughput{}
}

// adjustYield sets the limit of a table that yields, and reports whether it does. usual is its limit otherwise.
func (t *table) adjustYield(p Pressure, n totals, usual float64) bool {
	y, wasActive := &t.yield, t.yield.active
	if p.Shared && t.limit > 0 && t.queues[requestGate].shedding {
		y.observe(t, n)
	} else {
		*y = yield{}
	}
	switch {
	case !y.active:
		if wasActive {
			t.limit, t.streak = usual, 0
		}
	case p.Busy < saturated && t.limit >= usual: // the CPU is not the bottleneck any more
		*y = yield{}
	case t.served.perSecond < yieldedShare*y.capacity.served:
		t.limit = min(t.limit+max(1, t.limit/4), usual)
	case p.Busy >= saturated:
		t.limit = max(1, t.limit*0.7)
	default:
		t.limit *= 1.25
	}
	return y.active
}
