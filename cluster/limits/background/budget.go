// Package background limits the working time of a node's background work, so that requests do not
// queue behind it.
//
// Work pays after each short slice, by pausing. While the region has clients, the classes that have work
// divide a floor equally, and get the CPU time that is idle unless clients queue. The goroutines of a
// class take turns. Flushes, the WAL, freeing a full disk and anything that a request or Raft waits for
// must not use the budget.
package background

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// Class is a kind of work with its own share of the budget.
type Class int

// The classes.
const (
	Compaction Class = iota
	// Integrity is scrubs, comparisons of peers, indexes and replicas, and their repairs.
	Integrity
	// Jobs is the work of package job, and the counts that precede a backup or backfill.
	Jobs
	// Indexes is the backfill, removal and counting of secondary indexes.
	Indexes
	// Expiry is TTL, the trimming of old records, and the emptying of deleted tables.
	Expiry
	Tombstones
	Vectors
	// Splits is the count that precedes a split.
	Splits

	classCount
)

const (
	// DefaultFloor is the fraction of the processors that all work without urgency gets, however busy the node is.
	DefaultFloor = 1.0 / 16
	// idleIntegrityShare limits the idle time of that class. Others have no limit, but nobody waits for a scrub.
	idleIntegrityShare = 1.0 / 4
	// noLimit is more processors than any work can take.
	noLimit = 1e9
	// minCPUs keeps work moving on the smallest nodes.
	minCPUs = 2

	// lateCredit is how much of a pause that lasted too long is made up for. On a saturated node every
	// pause does, and the work would otherwise get far less than its share.
	lateCredit = 30 * time.Millisecond
	// burstCredit lets a small job finish without a pause.
	burstCredit = 800 * time.Millisecond
	// urgencyLasts is how long a class stays urgent after its urgent work has resumed.
	urgencyLasts = time.Second
)

// The most that one slice is charged. A longer one was mostly waiting.
const (
	// LocalSlice is for work that waits only for the disk, which is part of the budget.
	LocalSlice = 50 * time.Millisecond
	// RemoteSlice is for work that waits for other nodes.
	RemoteSlice     = 10 * time.Millisecond
	compactionSlice = 2 * time.Millisecond
)

// A slice of work on items has at most SliceItems of them, and ends with the one that reaches SliceBytes.
// Each peer applies it in about a millisecond.
const SliceItems, SliceBytes = 64, 64 << 10

// ItemsSlice is the most that a slice of so many items is charged, however long Raft takes to commit it.
func ItemsSlice(items int) time.Duration {
	return 2*time.Millisecond + time.Duration(items)*30*time.Microsecond
}

var classes = [classCount]struct {
	name string
	// credit is how long the class can save up its share.
	credit time.Duration
	// urgency is the least urgency of its work.
	urgency float64
}{
	Compaction: {name: "compaction", credit: lateCredit},
	Integrity:  {name: "integrity", credit: lateCredit},
	Jobs:       {name: "jobs", credit: burstCredit},
	Indexes:    {name: "indexes", credit: burstCredit},
	Expiry:     {name: "expiry", credit: lateCredit},
	Tombstones: {name: "tombstones", credit: lateCredit},
	Vectors:    {name: "vectors", credit: burstCredit},
	Splits:     {name: "splits", credit: burstCredit, urgency: 0.25}, // a split may be what relieves the node
}

// Budget is a token bucket of working time for each class. It is safe for concurrent use.
// A nil Budget limits nothing.
type Budget struct {
	cpus float64

	mu       sync.Mutex
	bounds   func() Bounds
	clients  clients
	idle     idleTime
	accounts [classCount]account
	turns    turnQueue
}

// Bounds are an operator's limits for all work together, as fractions of the processors. Min is the
// floor, and must be positive. A Max of 1 is no limit. Neither slows compactions or urgent work down.
type Bounds struct{ Min, Max float64 }

// UseBounds makes the budget follow a setting. bounds must not block.
func (b *Budget) UseBounds(bounds func() Bounds) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bounds = bounds
}

func defaultBounds() Bounds { return Bounds{Min: DefaultFloor, Max: 1} }

type account struct {
	// paidAt is when the work so far is paid for.
	paidAt time.Time
	// waited includes the time until paidAt.
	worked, waited time.Duration
	// urgency is that of the most urgent work, which is expected back by urgentUntil.
	urgency     float64
	urgentUntil time.Time
}

// Options configures a Budget.
type Options struct {
	// Requests counts the requests of the node's clients, and RequestTime adds up their durations. Both may be nil.
	Requests    func() uint64
	RequestTime func() time.Duration
	// CPUs defaults to those of the process.
	CPUs int
}

// NewBudget returns a budget for one node.
func NewBudget(o Options) *Budget {
	if o.CPUs == 0 {
		o.CPUs = max(loop.CPUs(), minCPUs)
	}
	c := clients{requests: o.Requests, requestTime: o.RequestTime, sampled: time.Now()}
	return &Budget{cpus: float64(o.CPUs), bounds: defaultBounds, clients: c, idle: idleTime{ceiling: noLimit}}
}

// Start returns a function for one goroutine to call between slices of work, each of which is charged
// at most limit. The function fails once ctx has ended.
func (b *Budget) Start(ctx context.Context, c Class, limit time.Duration) (pause func() error) {
	return b.StartUrgent(ctx, c, limit, func() float64 { return 0 })
}

// StartUrgent is Start for work that has an urgency, as in Charge.
func (b *Budget) StartUrgent(ctx context.Context, c Class, limit time.Duration, urgency func() float64) (pause func() error) {
	slice := b.start(ctx, c, limit)
	return func() error {
		slice(urgency())
		return context.Cause(ctx)
	}
}

// StartCompaction is Start for engine.Options.Throttle.
func (b *Budget) StartCompaction(ctx context.Context) (pause func(urgency float64)) {
	return b.start(ctx, Compaction, compactionSlice)
}

func (b *Budget) start(ctx context.Context, c Class, limit time.Duration) (pause func(urgency float64)) {
	resumed := time.Now()
	return func(urgency float64) {
		if ctx.Err() != nil {
			return // it no longer pauses, so other work would have to pay for it
		}
		if rest := b.Charge(c, min(time.Since(resumed), limit), urgency); rest > 0 {
			loop.Sleep(ctx, rest)
		}
		resumed = time.Now()
	}
}

// Charge accounts for a slice that has just ended, and returns how long to pause before the next. The
// share of the work grows with its urgency, from 0 to 1. At 1 it does not pause.
func (b *Budget) Charge(c Class, work time.Duration, urgency float64) time.Duration {
	if b == nil || work <= 0 {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	now, a := time.Now(), &b.accounts[c]
	a.worked += work
	urgency = max(urgency, classes[c].urgency)
	// Urgent work waits for all slices of its class, so they inherit its urgency. The compactions
	// of a store all have the same.
	inherits := c != Compaction && urgency < a.urgency && now.Before(a.urgentUntil)
	if inherits {
		urgency = a.urgency
	}
	rate := b.rateLocked(c, min(urgency, 1), now)
	if rate == noLimit {
		a.waited -= a.owed(now)
		a.paidAt = time.Time{}
		return 0
	}
	if urgency >= 1 {
		return 0
	}
	cost := time.Duration(float64(work) / rate)
	owed := a.owed(now)
	a.paidAt = now.Add(max(a.paidAt.Sub(now), -classes[c].credit) + cost)
	a.waited += a.owed(now) - owed
	if !inherits {
		a.urgency, a.urgentUntil = urgency, now.Add(a.owed(now)+urgencyLasts)
	}
	return a.owed(now)
}

func (a *account) owed(now time.Time) time.Duration { return max(0, a.paidAt.Sub(now)) }

// rateLocked returns how many processors a class gets now.
func (b *Budget) rateLocked(c Class, urgency float64, now time.Time) float64 {
	// A class takes part until it has saved up all its credit.
	active := 1.0
	for other, a := range b.accounts {
		if Class(other) != c && now.Sub(a.paidAt) < classes[other].credit {
			active++
		}
	}
	bounds, idle := b.bounds(), b.idle.granted(now)
	if !b.clients.busy(now) {
		if idle = noLimit; c == Compaction {
			active = 1 // no other class takes from the floor
		}
	}
	switch {
	case c == Compaction:
		// Nobody waits for a compaction until it is urgent, and a later one merges more. The engine
		// knows when it is idle, and then passes full urgency.
		bounds, idle = defaultBounds(), 0
	case urgency > 0:
		bounds = Bounds{Min: max(bounds.Min, DefaultFloor), Max: 1}
	}
	if c == Integrity {
		idle = min(idle, b.cpus*math.Pow(idleIntegrityShare, 1-urgency))
	}
	if bounds.Max < 1 {
		idle = min(idle, b.cpus*bounds.Max/active)
	}
	return max(idle, b.cpus*math.Pow(bounds.Min/active, 1-urgency))
}

// Stats describes one class.
type Stats struct {
	Class string
	// Worked is the time that was charged. Waited is for how long any work of the class has had to pause.
	Worked, Waited time.Duration
}

// Stats lists all classes.
func (b *Budget) Stats() []Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, all := time.Now(), make([]Stats, classCount)
	for c, a := range b.accounts {
		all[c] = Stats{Class: classes[c].name, Worked: a.worked, Waited: a.waited - a.owed(now)}
	}
	return all
}
