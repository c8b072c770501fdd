package admission

import (
	"context"
	"time"
)

const (
	// A queue starts to shed when its delay has exceeded standingDelay for standingIntervals without
	// its shrinking, and either clients give up or over toleratedWaiters wait on the node.
	standingDelay     = 100 * time.Millisecond
	standingIntervals = 6
	toleratedWaiters  = 512

	// It starts sooner after surgeIntervals in which clients gave up, or in which arrivals
	// were surgeRatio times the completions and left over surgeWaiters waiting. A client that times out
	// reconnects, which costs about as much as its request, so an overload can sustain itself.
	surgeIntervals = 3
	surgeRatio     = 1.5
	surgeWaiters   = 128

	// shedWait is how long a request may wait in a shedding queue. It also paces clients that retry at once.
	shedWait = 20 * time.Millisecond
	// maxWait is how long it may wait otherwise.
	maxWait = 10 * time.Second

	// Shedding ends after calmIntervals without a rejection.
	calmIntervals = 10
	// Of every probeEvery intervals, a shedding queue rejects nothing in the last probeIntervals. If
	// it does not grow then, its clients wait for their responses, and queueing is enough.
	probeEvery     = 40
	probeIntervals = 2
)

type verdict uint8

const (
	admitted verdict = iota
	rejected
	timedOut // after maxWait
)

type waiter struct {
	cost  float64
	since time.Duration
	// ready is closed once verdict and lease are set.
	ready    chan struct{}
	verdict  verdict
	lease    lease
	canceled bool
}

// queue is first in, first out until it sheds. Then it serves the newest request, whose client is
// the most likely to be still waiting, and rejects the oldest.
type queue struct {
	waiters  []*waiter // oldest first
	shedding bool
	// intervals counts those with a standing queue, or those since shedding began.
	intervals int
	// reference is the length when the standing queue began, or the peak before the probe. Rejections come
	// in bursts, after which the length says nothing of the number of clients.
	reference, peak int
	calm            int
	// abandoned says that a client has given up during this interval.
	abandoned bool
	// abandoning counts such intervals in a row. surging is set by table.detectSurge.
	abandoning, surging int
}

func (q *queue) pop(newest bool) (w *waiter) {
	if last := len(q.waiters) - 1; newest {
		w, q.waiters[last] = q.waiters[last], nil
		q.waiters = q.waiters[:last]
	} else {
		w, q.waiters[0] = q.waiters[0], nil
		q.waiters = q.waiters[1:]
	}
	return w
}

func (q *queue) delay(now time.Duration) time.Duration {
	if len(q.waiters) == 0 {
		return 0
	}
	return now - q.waiters[0].since
}

func (q *queue) probing() bool {
	return q.shedding && q.intervals%probeEvery >= probeEvery-probeIntervals
}

func (q *queue) grown() bool { return len(q.waiters) > q.reference*5/4 }

// adjust starts or ends shedding, once per interval.
func (q *queue) adjust(now time.Duration, crowded bool) {
	length, peak, overloaded := len(q.waiters), q.peak, crowded || q.abandoned
	q.peak = length
	if q.abandoning++; !q.abandoned {
		q.abandoning = 0
	}
	q.abandoned = false
	q.intervals++
	switch {
	case q.shedding:
		q.calm++
		phase := q.intervals % probeEvery
		if phase == probeEvery-probeIntervals {
			q.reference = peak
		}
		steady := phase == 0 && !overloaded && length > 0 && !q.grown()
		if steady || q.calm > calmIntervals {
			q.shedding, q.intervals = false, 0
		}
	case q.abandoning >= surgeIntervals, q.surging >= surgeIntervals && length > surgeWaiters:
		q.shedding, q.intervals, q.calm = true, 0, 0
	case !overloaded || q.delay(now) < standingDelay:
		q.intervals = 0
	case q.intervals == 1:
		q.reference = length
	case q.intervals == standingIntervals:
		q.shedding, q.intervals, q.calm = length >= q.reference*19/20, 0, 0
	}
}

// passLocked takes a request through a gate. It unlocks c.mu while it waits.
func (c *Controller) passLocked(ctx context.Context, t *table, g gate, cost float64) (lease, verdict) {
	q := &t.queues[g]
	// While clients give up, a request may have outlived its client before it was even read.
	if g == requestGate && t.limit > 0 && (q.abandoned || q.abandoning > 0) && c.disconnectedLocked(ctx) {
		q.abandoned, q.calm = true, 0
		return 0, rejected
	}
	if !c.running || len(q.waiters) == 0 && t.open(g, c.now) {
		return t.take(g, cost), admitted
	}
	w := &waiter{cost: cost, since: c.now, ready: make(chan struct{})}
	q.waiters = append(q.waiters, w)
	q.peak = max(q.peak, len(q.waiters))
	c.backlog[t] = struct{}{}
	c.waiting++
	c.noteLoadLocked()

	c.mu.Unlock()
	gone := true
	select {
	case <-w.ready:
		gone = w.verdict != rejected && c.opts.Disconnected(ctx)
	case <-ctx.Done():
	}
	c.mu.Lock()

	c.counters[g].waited += c.now - w.since
	if !gone {
		return w.lease, w.verdict
	}
	q.abandoned, w.canceled = true, true
	select {
	case <-w.ready:
		if w.verdict == admitted {
			t.refund(g, cost, w.lease)
			c.grantLocked(t, g)
		}
	default:
	}
	return 0, rejected
}

// disconnectedLocked unlocks c.mu during the system call.
func (c *Controller) disconnectedLocked(ctx context.Context) bool {
	c.mu.Unlock()
	defer c.mu.Lock()
	return c.opts.Disconnected(ctx)
}

// grantLocked admits waiting requests while the gate is open.
func (c *Controller) grantLocked(t *table, g gate) {
	for len(t.queues[g].waiters) > 0 && (!c.running || t.open(g, c.now)) {
		c.grantOneLocked(t, g)
	}
}

func (c *Controller) grantOneLocked(t *table, g gate) {
	q := &t.queues[g]
	c.waiting--
	if w := q.pop(q.shedding); !w.canceled {
		w.lease = t.take(g, w.cost)
		close(w.ready)
	}
}

// expireLocked ends the waits that have lasted too long.
func (c *Controller) expireLocked(q *queue) {
	limit, v := maxWait, timedOut
	if q.probing() && q.grown() {
		q.intervals = 0 // a longer probe would only end in a burst of rejections
	}
	if q.shedding && !q.probing() {
		limit, v = shedWait, rejected
	}
	for q.delay(c.now) > limit {
		w := q.pop(false)
		c.waiting--
		w.verdict, q.calm = v, 0
		close(w.ready)
	}
}
