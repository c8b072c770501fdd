package quota

import "time"

// minUnit is what a request without an estimate asks the owner for.
const minUnit = 0.5

// verdict is what a node knows about a bucket's balance. A request gets the highest of its buckets.
type verdict uint8

const (
	available verdict = iota
	// unknown means that only the owner can tell.
	unknown
	exhausted
)

func (l *Limiter) admit(charges []Charge, timeout time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	start := l.now()
	l.refreshMembers(start)
	for i := range charges {
		l.prepare(&charges[i], start)
	}

	now := start
	result := l.check(charges, start, now, timeout > 0)
	waited := result == unknown
	for result == unknown {
		l.awaitLeases(charges, now, start+timeout)
		now = l.now()
		result = l.check(charges, start, now, now < start+timeout)
	}

	admitted := result == available
	for i := range charges {
		c := &charges[i]
		if c.bucket != nil && admitted {
			c.bucket.spend(c.Units)
			c.taken = true
		}
	}
	for i := range charges {
		c := &charges[i]
		// A request that was rejected after waiting leaves behind what it leased.
		if c.bucket != nil && (admitted || waited) {
			l.reconcile(c.bucket, now)
		}
		c.bucket = nil
	}
	return admitted
}

// prepare finds the bucket of a charge and records the demand.
func (l *Limiter) prepare(c *Charge, now time.Duration) {
	c.Units = validUnits(c.Units)
	c.Exceeded, c.taken, c.bucket = false, false, nil
	if !validRate(c.Limit.Rate) {
		return
	}
	c.bucket = l.limitedBucket(c.Key, c.Limit, now)
	if c.bucket != nil {
		c.bucket.demand.add(c.Units, now)
	}
}

// check judges a request that arrived at start, and sets Exceeded. The result is unknown only if
// the request can wait.
func (l *Limiter) check(charges []Charge, start, now time.Duration, canWait bool) verdict {
	result := available
	for i := range charges {
		c := &charges[i]
		if l.closed {
			c.bucket = nil
		}
		if c.bucket == nil {
			continue
		}
		v := l.checkBucket(c, start, now, canWait)
		c.Exceeded = v == exhausted
		result = max(result, v)
	}
	return result
}

func (l *Limiter) checkBucket(c *Charge, start, now time.Duration, canWait bool) verdict {
	b := c.bucket
	b.advance(now)
	l.resolveOwner(b)
	owned := b.owner == nil
	switch {
	case b.lease > epsilon, owned && b.balance > epsilon:
		return available
	case start < b.retryAt:
		return exhausted
	case owned:
		if canWait && l.members.reachable() > 1 {
			// Queue like the other nodes, which would otherwise reserve every token.
			r := leaseRequest{Need: unitOf(c), Unit: unitOf(c), Demand: b.demand.perSecond(now)}
			r.Want = b.leaseSize(now)
			b.accept(r, l.grant(b, r), now, now)
			l.scheduleSweep(now, leaseIdle)
		}
		return exhausted
	case canWait:
		return unknown
	case b.balance > epsilon:
		return available
	}
	return exhausted
}

// awaitLeases asks for the leases that a request lacks, and releases the lock until one of them is
// answered or the deadline passes.
func (l *Limiter) awaitLeases(charges []Charge, now, deadline time.Duration) {
	for i := range charges {
		if b := charges[i].bucket; b != nil {
			b.addWaiter(unitOf(&charges[i]))
		}
	}
	var answered <-chan struct{}
	for i := range charges {
		if b := charges[i].bucket; b != nil && b.owner != nil && b.lease <= epsilon {
			answered = b.nextAnswer()
			l.enqueue(b)
		}
	}
	// Sending comes last, so that buckets with the same owner share a message.
	for i := range charges {
		if b := charges[i].bucket; b != nil && b.owner != nil {
			l.flush(b.owner, now)
		}
	}

	l.mu.Unlock()
	timer := time.NewTimer(deadline - now)
	select {
	case <-answered:
	case <-timer.C:
	}
	timer.Stop()
	l.mu.Lock()

	for i := range charges {
		if b := charges[i].bucket; b != nil {
			b.removeWaiter(unitOf(&charges[i]))
		}
	}
}

func unitOf(c *Charge) float64 { return max(c.Units, minUnit) }
