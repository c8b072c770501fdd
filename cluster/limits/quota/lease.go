package quota

import (
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport"
)

// reconcile starts an exchange with the owner if the lease is in debt, running low or too large.
func (l *Limiter) reconcile(b *bucket, now time.Duration) {
	if b.owner == nil {
		b.returnSurplus()
		return
	}
	// A surplus that is small beside the limit waits for the sweep.
	if b.lease < b.renewBelow-epsilon || b.surplus() > b.limit.Rate/20 {
		l.enqueue(b)
		l.flush(b.owner, now)
	}
}

// enqueue includes a bucket in one of the next messages to its owner.
func (l *Limiter) enqueue(b *bucket) {
	if !b.pending {
		b.pending = true
		b.owner.queue = append(b.owner.queue, b)
	}
}

// flush sends the next message to a peer. Only one is in flight, so that messages grow rather
// than multiply under load.
func (l *Limiter) flush(p *peer, now time.Duration) {
	if p.calling || len(p.queue) == 0 || l.closed {
		return
	}
	count := min(len(p.queue), maxBatch)
	buckets := slices.Clone(p.queue[:count])
	clear(p.queue[:count])
	p.queue = p.queue[count:]
	l.call(p, buckets, now)
}

// call sends the requests of some buckets. Without any, it only checks that the peer answers.
func (l *Limiter) call(p *peer, buckets []*bucket, now time.Duration) {
	requests := make([]keyedRequest, len(buckets))
	for i, b := range buckets {
		requests[i] = b.request(now)
	}
	p.calling = true
	l.stats.LeaseRequests++
	l.opts.Transport.Call(p.id, transport.Control, transport.Quota, 0, encodeRequests(requests), callTimeout, func(body []byte, err error) {
		var grants []leaseGrant
		if err == nil {
			grants, err = decodeGrants(body, len(requests))
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		p.calling = false
		if err != nil {
			l.callFailed(p, buckets)
		} else {
			l.callAnswered(p, buckets, requests, grants, now)
		}
	})
}

// callFailed moves the peer's buckets to other owners. The debt in the message is forgiven, because
// it may have been charged already.
func (l *Limiter) callFailed(p *peer, buckets []*bucket) {
	l.stats.LeaseFailures++
	l.members.setUnreachable(p, true)
	for _, b := range append(buckets, p.queue...) {
		b.wake()
	}
	p.queue = nil
}

func (l *Limiter) callAnswered(p *peer, buckets []*bucket, requests []keyedRequest, grants []leaseGrant, sent time.Duration) {
	now := l.now()
	l.members.setUnreachable(p, false)
	for i, b := range buckets {
		b.wake()
		if b.owner != p {
			continue
		}
		b.advance(now)
		b.accept(requests[i].leaseRequest, grants[i], sent, now)
		if b.limit.Rate == requests[i].limit.Rate {
			b.balance = min(grants[i].Balance+min(b.lease, 0), b.limit.capacity())
		} else {
			b.retryAt = 0
		}
		// Waiters ask again themselves if they have to.
		if b.lease < -epsilon && b.waiters == 0 {
			l.enqueue(b)
		}
		if b.lease != 0 || b.reserved > 0 {
			l.scheduleSweep(now, leaseIdle)
		}
	}
	l.flush(p, now)
}

// request describes what the bucket needs from its owner, and hands over its debt or surplus.
func (b *bucket) request(now time.Duration) keyedRequest {
	b.advance(now)
	r := keyedRequest{key: b.key, limit: b.limit, handover: b.handover}
	b.handover = false
	debt := min(b.lease, 0)
	b.lease -= debt
	r.Balance = b.balance - debt
	surplus := b.returnSurplus()
	r.Returned = debt + surplus
	if surplus > 0 || now < b.retryAt {
		return r
	}
	r.Need = max(b.need-b.lease, 0)
	r.Unit = max(b.unit, minUnit)
	r.Want = max(b.leaseSize(now)-b.lease, 0)
	r.Demand = b.demand.perSecond(now)
	return r
}

// accept applies the owner's answer to a request that was sent at the given time.
func (b *bucket) accept(r leaseRequest, g leaseGrant, sent, now time.Duration) {
	b.renewBelow = 0
	if g.Wait > 0 {
		// Requests that waited for this answer are rejected, however short the wait is.
		b.retryAt = max(sent+g.Wait, now+time.Nanosecond)
		b.reserved += g.Units
		b.keep = b.reserved
		return
	}
	b.lease += g.Units
	b.keep = max(b.lease-r.Need, 0)
	// Renewal stops when the owner has nothing to spare, or else each request would ask again.
	if (g.Units > r.Need || r.Returned > 0) && g.Balance > 0 {
		b.renewBelow = b.keep / 2
	}
}
