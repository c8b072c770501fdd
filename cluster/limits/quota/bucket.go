package quota

import "time"

const (
	// epsilon keeps rounding errors from counting as a positive balance.
	epsilon = 1e-9
	// leaseIdle is how long a node keeps a lease that it does not use.
	leaseIdle = time.Second
	// idleSweep is the time between sweeps while the node has buckets but no leases.
	idleSweep = 30 * time.Second
)

// bucket is one node's state for a key.
type bucket struct {
	key   Key
	limit Limit
	// balance is the bucket's content at the time updated, without leased tokens. It is negative
	// in debt. On other nodes than the owner it is the owner's last report, refilled since then.
	balance float64
	updated time.Duration

	// owner is nil if this node is the owner. It was chosen at that epoch of the members.
	owner *peer
	epoch uint64
	// handover says that the owner has changed and has not been told the previous balance.
	handover bool

	demand demand
	// lease is what this node may spend. If negative, it is debt that the owner does not know of.
	lease float64
	// keep is the most that the lease should hold. Below renewBelow it is renewed in advance.
	keep, renewBelow float64
	// Without a lease, requests that arrive before retryAt are rejected. At that time reserved
	// is added to the lease.
	retryAt  time.Duration
	reserved float64

	// pending says that the bucket is in a peer's queue or in a message without an answer yet.
	pending bool
	// waiters counts the charges that wait in Admit. need is their sum, and unit the latest one.
	waiters    int
	need, unit float64
	// answered is closed when pending ends. It is nil if nobody waits for that.
	answered chan struct{}
}

// bucket returns the up-to-date bucket of a key. A new one is full and has the given limit. The
// result is nil if the Limiter is closed or has too many buckets.
func (l *Limiter) bucket(key Key, limit Limit, now time.Duration) *bucket {
	if b := l.buckets[key]; b != nil {
		b.advance(now)
		return b
	}
	return l.newBucket(key, limit, now)
}

// limitedBucket is like bucket, but also gives an existing bucket the limit.
func (l *Limiter) limitedBucket(key Key, limit Limit, now time.Duration) *bucket {
	b := l.buckets[key]
	if b == nil {
		return l.newBucket(key, limit, now)
	}
	if b.limit != limit {
		b.setLimit(limit, now)
	}
	b.advance(now)
	return b
}

func (l *Limiter) newBucket(key Key, limit Limit, now time.Duration) *bucket {
	if l.closed || len(l.buckets) >= maxBuckets || len(key.Table) > maxTableID {
		return nil
	}
	b := &bucket{key: key, limit: limit, balance: limit.capacity(), updated: now}
	l.buckets[key] = b
	l.scheduleSweep(now, idleSweep)
	return b
}

// advance refills the bucket and releases a reservation that is due.
func (b *bucket) advance(now time.Duration) {
	if now > b.updated {
		b.deposit(b.limit.Rate * seconds(now-b.updated))
		b.updated = now
	}
	if b.reserved > 0 && now >= b.retryAt {
		b.lease += b.reserved
		b.reserved = 0
	}
}

func (b *bucket) deposit(units float64) {
	b.balance += units
	if capacity := b.limit.capacity(); b.balance > capacity {
		b.balance = capacity
	}
}

// setLimit changes the limit. The change happened at some time since the last update, so that
// interval is refilled at the higher rate.
func (b *bucket) setLimit(limit Limit, now time.Duration) {
	refill := max(b.limit.Rate, limit.Rate) * seconds(now-b.updated)
	if limit.Rate != b.limit.Rate {
		// The lease was sized for the old rate, so it is returned.
		b.retryAt, b.keep, b.renewBelow = 0, 0, 0
	}
	b.limit, b.updated = limit, now
	b.deposit(refill)
}

// spend takes units from the lease, and from the balance what the lease does not cover. Negative
// units are a refund.
func (b *bucket) spend(units float64) {
	before := b.lease
	b.lease -= units
	if before >= 0 && b.lease >= 0 {
		return
	}
	b.deposit(min(b.lease, 0) - min(before, 0))
	if b.owner == nil && b.lease < 0 {
		b.lease = 0
	}
}

// leaseSize is the lease that this node would like: a second of its demand. The minimum spares
// light traffic a round trip for each request.
func (b *bucket) leaseSize(now time.Duration) float64 {
	if b.demand.idle(now) {
		return 0
	}
	return min(max(b.demand.perSecond(now), b.limit.Rate/100), b.limit.Rate)
}

// surplus is the part of the lease that belongs back with the owner.
func (b *bucket) surplus() float64 {
	if surplus := b.lease - b.keep - b.need; surplus > 0 {
		return surplus
	}
	return 0
}

func (b *bucket) addWaiter(units float64) {
	b.waiters++
	b.need += units
	b.unit = units
}

func (b *bucket) removeWaiter(units float64) {
	b.waiters--
	b.need -= units
	if b.waiters == 0 {
		b.need = 0
	}
}

func (b *bucket) nextAnswer() <-chan struct{} {
	if b.answered == nil {
		b.answered = make(chan struct{})
	}
	return b.answered
}

func (b *bucket) wake() {
	b.pending = false
	if b.answered != nil {
		close(b.answered)
		b.answered = nil
	}
}

// scheduleSweep makes sure that a sweep comes within the given time.
func (l *Limiter) scheduleSweep(now, within time.Duration) {
	if l.closed || l.sweepAt != 0 && l.sweepAt <= now+within {
		return
	}
	l.sweepAt = now + within
	if l.sweeper == nil {
		l.sweeper = time.AfterFunc(within, l.sweep)
	} else {
		l.sweeper.Reset(within)
	}
}

// sweep returns the tokens that this node no longer needs, and forgets idle buckets. Only a full
// bucket is forgotten, because a new one starts full.
func (l *Limiter) sweep() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	l.sweepAt = 0
	next := idleSweep
	for key, b := range l.buckets {
		b.advance(now)
		switch {
		case b.lease != 0 || b.reserved > 0:
			next = leaseIdle
			l.resolveOwner(b)
			b.keep = min(b.keep, b.leaseSize(now))
			b.renewBelow = min(b.renewBelow, b.keep/2)
			if b.owner == nil {
				b.returnSurplus()
			} else if b.lease < 0 || b.surplus() > 0 {
				l.enqueue(b)
			}
		case b.balance >= b.limit.capacity() && b.demand.idle(now) && !b.pending && b.waiters == 0:
			delete(l.buckets, key)
		}
	}
	for _, p := range l.members.peers {
		l.flush(p, now)
	}
	if len(l.buckets) > 0 {
		l.scheduleSweep(now, next)
	}
}

// returnSurplus moves the surplus into the balance.
func (b *bucket) returnSurplus() float64 {
	surplus := b.surplus()
	b.lease -= surplus
	b.deposit(surplus)
	return surplus
}

// demand measures the units that a node is asked for, admitted or not, in windows of a second.
type demand struct {
	windowEnd, idleAt time.Duration
	current, previous float64
}

func (d *demand) add(units float64, now time.Duration) {
	d.rotate(now)
	d.current += units
	d.idleAt = now + leaseIdle
}

// perSecond follows a rising demand at once, and a falling one within two seconds.
func (d *demand) perSecond(now time.Duration) float64 {
	d.rotate(now)
	return validUnits(max(d.current, d.previous))
}

func (d *demand) idle(now time.Duration) bool { return now >= d.idleAt }

func (d *demand) rotate(now time.Duration) {
	if now < d.windowEnd {
		return
	}
	d.previous = d.current
	if now >= d.windowEnd+time.Second {
		d.previous = 0
	}
	d.current, d.windowEnd = 0, now+time.Second
}
