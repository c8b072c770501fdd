package engine

import (
	"math"
	"sync/atomic"
	"time"
)

// Debt says how far background work is behind the commits. It is 0 while flushes, compactions and the
// collection of the value log keep up, and rises to 1 where commits or flushes wait. Garbage that cannot
// be removed, as under an open View, raises it to 0.9 at most. Debt takes no lock.
func (e *Engine) Debt() float64 {
	return max(e.debt.delta.load(), e.debt.level0.load(), e.debt.values.load()*maxValuesDebt)
}

// maxValuesDebt is below 1, or a slow snapshot would stop all writes for as long as its View is open.
const maxValuesDebt = 0.9

// ViewUrgency tells work that holds a View while it pauses how much to hurry, from 0 to 1. A View keeps
// the garbage of the whole store. The result is 1 before that garbage becomes Debt, and on a nearly full disk.
func (e *Engine) ViewUrgency() float64 { return e.debt.views.load() }

// debt holds the parts of Debt, and ViewUrgency.
type debt struct{ delta, level0, values, views fraction }

const (
	// bulkRate is the bytes per second that a load may write when level 0's debt is one half.
	bulkRate = 32 << 20
	// maxBulkPause keeps the sender of a snapshot from taking the receiver for stalled.
	maxBulkPause = 2 * time.Second
)

// paceBulk delays a part of a load, which admission control does not see, while compactions are behind.
func (d *debt) paceBulk(bytes int, stopping <-chan struct{}) {
	behind := min(d.level0.load(), 0.99)
	if behind == 0 {
		return
	}
	pause := time.Duration(behind / (1 - behind) * float64(bytes) / bulkRate * float64(time.Second))
	select {
	case <-time.After(min(pause, maxBulkPause)):
	case <-stopping:
	}
}

// fraction is a number from 0 to 1. It is safe for concurrent use.
type fraction struct{ bits atomic.Uint64 }

func (f *fraction) load() float64 { return math.Float64frombits(f.bits.Load()) }

func (f *fraction) clear() { f.bits.Store(0) }

// set stores how far x has come from lo to hi.
func (f *fraction) set(x, lo, hi int64) {
	f.bits.Store(math.Float64bits(float64(clamp(x, lo, hi)-lo) / float64(max(hi-lo, 1))))
}

// updateDeltaDebtLocked is called while a delta is frozen. A flush is paced until the active delta is
// half full, so only the last quarter counts.
func (e *Engine) updateDeltaDebtLocked() {
	if bytes, from := e.deltas.Load().active.bytes, e.plan.delta*3/4; bytes > from {
		e.debt.delta.set(bytes, from, e.plan.delta)
	}
}

// updateLevel0Debt counts from halfway between the merge and the limit, because level 0 always grows
// during its merge. Compactions run at full speed by then, so their pauses never cause debt.
func (e *Engine) updateLevel0Debt() {
	shape := e.shape()
	due, limit := shape.Level0Due, shape.Level0Limit
	tables, from := shape.Levels[0].NumTables, (due+limit)/2
	e.pacing.urgency.set(int64(tables), int64(due), int64(from))
	if tables > from && e.tree.Level0Damage() != nil { // flushes do not wait then
		tables = 0
	}
	e.debt.level0.set(int64(tables), int64(from), int64(limit))
}
