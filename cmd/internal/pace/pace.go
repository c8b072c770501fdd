// Package pace rate-limits a command's reads or writes of one table to a share of the table's capacity.
//
// The cost of a request is known only from its response. A request therefore reserves an estimate, and
// the difference is settled afterwards, which can leave a debt that later requests wait for.
package pace

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// Unused capacity is saved for a second. So that a tiny table needs no wait, up to burstUnits are
	// saved for longer, but never for more than a quarter of the 300 s for which DynamoDB saves them.
	burstUnits   = 100
	burstSeconds = 75

	// Throttling halves the rate, at most once in each slowdownInterval. It then doubles in each recoveryTime.
	slowdownInterval = time.Second
	recoveryTime     = 10 * time.Second
	// The rate falls to no less than 1/maxSlowdown of its limit, or to minOpenRate without one. Throttling of a
	// table whose capacity is not enforced is not about that capacity, so minUnenforcedRate is higher.
	maxSlowdown       = 16
	minOpenRate       = 50
	minUnenforcedRate = 1000

	// usageDecay is the weight that earlier responses keep in an index's share of the units.
	usageDecay = 0.9
)

var unlimited = math.Inf(1)

// Units are capacity units of a table, which include its local indexes, and of its global indexes by name.
type Units struct {
	Table   float64
	Indexes map[string]float64
}

// Capacity is what a table offers in one direction.
type Capacity struct {
	// Units are the provisioned capacity or the on-demand maximum per second. 0 means that there is none.
	Units
	// Unenforced means that the server is known to serve requests beyond Units.
	Unenforced bool
}

// bucket is the allowance in a table or an index.
type bucket struct {
	// first is the capacity when there first was one, and capacity the lower of that and the current one.
	first, capacity float64
	// spent is how much of the burst is used up. Anything beyond the burst is debt.
	spent float64
	// used is a decaying sum of the reported units.
	used float64
}

func (b *bucket) setCapacity(units float64) {
	b.first = cmp.Or(b.first, units)
	b.capacity = min(b.first, units)
}

func burst(rate float64) float64 { return max(rate, min(burstUnits, burstSeconds*rate)) }

// Pacer admits the requests of all workers in order of arrival. It is safe for concurrent use.
type Pacer struct {
	limit Limit
	// slot is held by the next request, which changed wakes.
	slot, changed chan struct{}

	mu                 sync.Mutex
	table              bucket
	indexes            map[string]*bucket
	unenforced, urgent bool
	updated            time.Time
	// slowed is the rate that throttling has set at slowedAt.
	slowed   float64
	slowedAt time.Time
	// recent is about the table's units of the last second, and total those of all requests.
	recent, total float64
}

// New returns a Pacer for a table without a capacity.
func New(limit Limit) *Pacer {
	return &Pacer{limit: limit, slot: make(chan struct{}, 1), changed: make(chan struct{}, 1), table: bucket{used: 1}, updated: time.Now()}
}

// lock also credits the time that has passed.
func (p *Pacer) lock() {
	p.mu.Lock()
	seconds := time.Since(p.updated).Seconds()
	p.updated, p.recent = time.Now(), p.recent*math.Exp(-seconds)
	p.each(func(b *bucket, rate float64) {
		if rate == unlimited {
			b.spent = 0
		} else {
			b.spent = max(0, b.spent-rate*seconds)
		}
	})
}

// change runs do under the lock, and lets the next request reconsider its wait.
func (p *Pacer) change(do func()) {
	p.lock()
	defer p.mu.Unlock()
	do()
	loop.Signal(p.changed)
}

// each visits the buckets with their current rates.
func (p *Pacer) each(visit func(b *bucket, rate float64)) {
	visit(&p.table, min(p.allowed(&p.table), p.ceiling()))
	for _, b := range p.indexes {
		visit(b, p.allowed(b))
	}
}

// allowed returns a bucket's rate in the absence of throttling.
func (p *Pacer) allowed(b *bucket) float64 {
	switch {
	case p.limit.rate > 0 && b == &p.table:
		return p.limit.rate
	case p.limit.rate > 0, p.urgent, b.capacity == 0, p.unenforced && p.limit.share == 0:
		return unlimited
	}
	return b.capacity * cmp.Or(p.limit.share, defaultShare)
}

// ceiling returns the table's rate as far as it has recovered from throttling.
func (p *Pacer) ceiling() float64 {
	const recovered = 16 // doublings, which exceed any real rate
	doublings := time.Since(p.slowedAt).Seconds() / recoveryTime.Seconds()
	if p.slowed == 0 || p.urgent || doublings > recovered {
		return unlimited
	}
	return p.slowed * math.Exp2(doublings)
}

// weight returns a bucket's units for each unit of the table. It is 1 until the server reports them.
func (p *Pacer) weight(b *bucket) float64 { return b.used / p.table.used }

// SetCapacity follows a decrease, and an increase up to the first capacity. Auto scaling may have raised
// the capacity because of this command, and taking a share of that would make it scale again.
func (p *Pacer) SetCapacity(c Capacity) {
	p.change(func() {
		p.table.setCapacity(c.Table)
		indexes := make(map[string]*bucket, len(c.Indexes))
		for name, units := range c.Indexes {
			indexes[name] = cmp.Or(p.indexes[name], &bucket{used: p.table.used})
			indexes[name].setCapacity(units)
		}
		p.indexes, p.unenforced = indexes, c.Unenforced
	})
}

// SetUrgent lifts every limit but an absolute rate, while the application is stopped and waits for the command.
func (p *Pacer) SetUrgent(urgent bool) { p.change(func() { p.urgent = urgent }) }

// Portion returns how many of the table's units one request should cost. It is infinite without a limit.
func (p *Pacer) Portion() float64 {
	p.lock()
	defer p.mu.Unlock()
	portion := unlimited
	p.each(func(b *bucket, rate float64) {
		portion = min(portion, max(rate, (burst(rate)-b.spent)/4)/p.weight(b))
	})
	return max(1, portion)
}

// Status is a Pacer's state, in units of the table.
type Status struct {
	// Rate is the current limit per second, which may be infinite. Reason says what sets it.
	Rate   float64
	Reason string
	// Saved is what can be used without a wait, and Used the total so far.
	Saved, Used float64
	// Throttled means that Rate is lower than the user allows.
	Throttled  bool
	Unenforced bool
}

// Limited reports whether Rate is finite.
func (s Status) Limited() bool { return s.Rate != unlimited }

// Status returns the current state.
func (p *Pacer) Status() Status {
	p.lock()
	defer p.mu.Unlock()
	s := Status{Saved: unlimited, Used: p.total, Unenforced: p.unenforced}
	p.each(func(b *bucket, rate float64) { s.Saved = min(s.Saved, max(0, burst(rate)-b.spent)/p.weight(b)) })
	rate, index := p.narrowest()
	share := 100 * cmp.Or(p.limit.share, defaultShare)
	switch s.Rate = min(rate, p.ceiling()); {
	case s.Rate < rate:
		s.Reason, s.Throttled = "lowered after throttling", true
	case rate == unlimited:
	case p.limit.rate > 0:
		s.Reason = "as requested"
	case index != "":
		s.Reason = fmt.Sprintf("%.4g%% of the capacity of index %s", share, index)
	default:
		s.Reason = fmt.Sprintf("%.4g%% of its capacity", share)
	}
	return s
}

// narrowest returns the table's rate in the absence of throttling, and the index that sets it, if any.
func (p *Pacer) narrowest() (rate float64, index string) {
	rate = p.allowed(&p.table)
	for name, b := range p.indexes {
		if r := p.allowed(b) / p.weight(b); r < rate {
			rate, index = r, name
		}
	}
	return rate, index
}

// Reservation is the estimated cost of an admitted request.
type Reservation struct {
	pacer   *Pacer
	at      time.Time
	charges map[*bucket]float64
}

// Reserve waits until nothing is owed, and then charges an estimate of the table's units.
func (p *Pacer) Reserve(ctx context.Context, units float64) (*Reservation, error) {
	select {
	case p.slot <- struct{}{}:
		defer func() { <-p.slot }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	for {
		r, wait := p.tryReserve(units)
		if r != nil {
			return r, nil
		}
		// The rate changes during a recovery.
		if !loop.Wait(ctx, min(wait, time.Second), p.changed) {
			return nil, context.Cause(ctx)
		}
	}
}

func (p *Pacer) tryReserve(units float64) (_ *Reservation, wait time.Duration) {
	p.lock()
	defer p.mu.Unlock()
	p.each(func(b *bucket, rate float64) {
		if debt := b.spent - burst(rate); debt >= 0 {
			wait = max(wait, time.Millisecond+time.Duration(debt/rate*float64(time.Second)))
		}
	})
	if wait > 0 {
		return nil, wait
	}
	r := &Reservation{pacer: p, at: time.Now(), charges: map[*bucket]float64{}}
	p.each(func(b *bucket, rate float64) {
		if rate != unlimited {
			r.charges[b] = units * p.weight(b)
			b.spent += r.charges[b]
		}
	})
	return r, 0
}

// Settle replaces the estimate with the units that the server has reported. If used.Indexes is nil, the
// indexes are charged in proportion to the table. A failed request is settled with no units.
func (r *Reservation) Settle(used Units) {
	p := r.pacer
	p.change(func() {
		charge := func(b *bucket, units float64) { b.spent = max(0, b.spent+units-r.charges[b]) }
		charge(&p.table, used.Table)
		learn := used.Indexes != nil && used.Table > 0
		for name, b := range p.indexes {
			if !learn {
				charge(b, used.Table*p.weight(b))
				continue
			}
			charge(b, used.Indexes[name])
			b.used = usageDecay*b.used + used.Indexes[name]
		}
		if learn {
			p.table.used = usageDecay*p.table.used + used.Table
		}
		p.recent, p.total = p.recent+used.Table, p.total+used.Table
	})
}

// Throttled lowers the rate because the server has refused all or part of the request. Requests that
// were admitted before the last slowdown say nothing about the present rate.
func (r *Reservation) Throttled() {
	p := r.pacer
	p.change(func() {
		if p.urgent || !r.at.After(p.slowedAt) || time.Since(p.slowedAt) < slowdownInterval {
			return
		}
		rate, _ := p.narrowest()
		least := rate / maxSlowdown
		if rate == unlimited && p.unenforced {
			least = minUnenforcedRate
		} else if rate == unlimited {
			least = minOpenRate
		}
		current := min(rate, p.ceiling())
		debt := max(0, p.table.spent-burst(min(p.allowed(&p.table), p.ceiling())))
		// The command may have been running well below its limit.
		if current > 2*burstUnits {
			current = min(current, max(p.recent, 2*burstUnits))
		}
		p.slowed, p.slowedAt = max(least, current/2), time.Now()
		p.table.spent = burst(min(p.allowed(&p.table), p.slowed)) + debt
	})
}
