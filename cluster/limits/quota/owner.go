package quota

import (
	"math"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// round is the time of refill that the nodes share in one turn each when a bucket is nearly empty.
	round = 150 * time.Millisecond
	// horizon is how far ahead tokens can be reserved. It exceeds round, so that every node gets a turn.
	horizon = 200 * time.Millisecond
	// maxRetry is how long a node may consider a bucket empty. Refunds can refill it early.
	maxRetry = 250 * time.Millisecond
	// busyRequests is the number of requests a second at which a node will use a reservation promptly.
	busyRequests = 10
)

// serve answers another node's lease requests. It does not check that this node is the owner:
// nodes disagree about that for a moment after a failure, and a refusal would help nobody.
func (l *Limiter) serve(_ cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
	requests, err := decodeRequests(body)
	if err != nil {
		reply(nil, err)
		return
	}
	reply(l.answer(requests))
}

func (l *Limiter) answer(requests []keyedRequest) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, storage.Errorf(storage.Unavailable, "the node is shutting down")
	}
	now := l.now()
	l.refreshMembers(now)
	grants := make([]leaseGrant, len(requests))
	for i, r := range requests {
		var b *bucket
		if r.Need > 0 || r.Want > 0 {
			b = l.limitedBucket(r.key, r.limit, now)
		} else {
			// A node that only returns tokens may not have seen the latest limit.
			b = l.bucket(r.key, r.limit, now)
		}
		if b == nil {
			grants[i] = leaseGrant{Units: r.Need + r.Want, Balance: r.limit.capacity()}
			continue
		}
		if r.handover {
			b.balance = min(b.balance, r.Balance)
		}
		b.deposit(r.Returned)
		grants[i] = l.grant(b, r.leaseRequest)
	}
	return encodeGrants(grants), nil
}

// grant decides a lease request and takes the granted tokens from the balance.
func (l *Limiter) grant(b *bucket, r leaseRequest) leaseGrant {
	var g leaseGrant
	nodes := float64(l.members.reachable())
	turn := b.limit.Rate * round.Seconds() / nodes
	switch {
	case b.balance > epsilon:
		if r.Need > 0 {
			// Waiting requests are admitted while the balance is positive, as on the owner.
			g.Units = min(r.Need, math.Ceil((b.balance-epsilon)/r.Unit)*r.Unit)
		}
		// Tokens for future requests are limited to a share of what is left, so that no node
		// holds what another needs. With a tiny limit that rounds to nothing.
		share := (b.balance - g.Units) / (2 * nodes)
		g.Units += math.Floor(min(r.Want, max(share, turn)))
	case r.Need > 0:
		refilled := -b.balance / b.limit.Rate
		g.Wait = time.Duration(min(refilled, maxRetry.Seconds()) * float64(time.Second))
		if g.Wait > horizon {
			// Jitter keeps one node from always being the first to ask within the horizon.
			g.Wait -= time.Duration(l.random.Int64N(int64(maxRetry / 2)))
		} else if r.Unit <= turn || r.Demand >= busyRequests*r.Unit {
			// Without reservations the owner, which has no latency, would get every token.
			g.Units = max(r.Unit, math.Floor(min(r.Want, turn)))
		}
		g.Wait = max(g.Wait, time.Nanosecond)
	}
	b.balance -= g.Units
	g.Balance = b.balance
	return g
}
