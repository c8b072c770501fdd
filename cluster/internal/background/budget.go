// Package background limits the processor time of a node's background work, so that requests do not
// queue behind it.
package background

import (
	"math"
	"runtime"
	"sync"
	"time"
)

const (
	// leastShare is the fraction of the processors that work without urgency gets.
	leastShare = 1.0 / 16
	// maxCharge caps the cost of one slice. A longer one was mostly waiting for a processor or the disk.
	maxCharge = 2 * time.Millisecond
	// maxCredit is how much of a pause that lasted too long is made up for. On a saturated node every
	// pause does, and the work would otherwise get far less than its share.
	maxCredit = 30 * time.Millisecond
)

// Budget is a token bucket of working time. It is safe for concurrent use.
type Budget struct {
	processors float64

	mu sync.Mutex
	// paidAt is when the work so far is paid for.
	paidAt time.Time
}

// processors is read at the start, because the process changes GOMAXPROCS with its load.
var processors = runtime.GOMAXPROCS(0)

// NewBudget returns a budget for the processors of this process.
func NewBudget() *Budget { return &Budget{processors: float64(processors)} }

// Start returns a function for one goroutine to call between short slices of work. The share of the work
// grows with its urgency, from 0 to 1. At 1 it does not pause.
func (b *Budget) Start() (pause func(urgency float64)) {
	resumed := time.Now()
	return func(urgency float64) {
		if work := time.Since(resumed); work > 0 && urgency < 1 {
			time.Sleep(b.charge(min(work, maxCharge), urgency))
		}
		resumed = time.Now()
	}
}

// charge returns how long to pause after a slice.
func (b *Budget) charge(work time.Duration, urgency float64) time.Duration {
	share := b.processors * math.Pow(leastShare, 1-urgency)
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	pause := max(b.paidAt.Sub(now), -maxCredit) + time.Duration(float64(work)/share)
	b.paidAt = now.Add(pause)
	return pause
}
