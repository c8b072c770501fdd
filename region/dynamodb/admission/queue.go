package admission

import (
	"context"
	"time"
)

const (
	defaultMaxWait = 10 * time.Second
	// newestPerLoss is how many requests go ahead of a queue for each one that waited, and was then
	// served too late for its client. It bounds the share of such wasted work.
	newestPerLoss = 10
)

type verdict uint8

const (
	pending verdict = iota
	admitted
	abandoned // by its client
	timedOut  // after Options.MaxWait
)

// pass is the result of going through a gate.
type pass struct {
	verdict verdict
	lease   lease
	// shared says that the request has passed the gate of its account too.
	shared bool
	// oldestOf is the queue in which the request had waited longest, if any.
	oldestOf *queue
}

type waiter struct {
	ctx   context.Context
	cost  float64
	since time.Duration
	// ready is closed once the pass is set.
	ready chan struct{}
	pass
}

// queue is first in, first out. But if its delay is just below the clients' timeout, they give up while
// they are being served. It then serves its newest requests for a while, which skips the oldest
// until their clients have either gone or proved to be patient.
type queue struct {
	waiters []*waiter // oldest first
	// newest is how many of the next requests are taken from the end.
	newest int
}

func (q *queue) pop(newest bool) (w *waiter) {
	if last := len(q.waiters) - 1; newest {
		w, q.waiters[last] = q.waiters[last], nil
		q.waiters = q.waiters[:last]
		q.newest--
	} else {
		w, q.waiters[0] = q.waiters[0], nil
		q.waiters = q.waiters[1:]
	}
	if len(q.waiters) == 0 {
		q.newest = 0
	}
	return w
}

// passLocked takes a request through a gate. It unlocks c.mu while it waits.
func (c *Controller) passLocked(ctx context.Context, t *table, g gate, cost float64) pass {
	q := &t.queues[g]
	if !c.running || len(q.waiters) == 0 && c.openLocked(t, g) {
		return c.takeLocked(t, g, cost)
	}
	w := &waiter{ctx: ctx, cost: cost, since: c.now, ready: make(chan struct{})}
	q.waiters = append(q.waiters, w)
	c.backlog[t] = struct{}{}
	t.awaitTurn(g)
	c.noteLoadLocked()

	c.mu.Unlock()
	select {
	case <-w.ready:
	case <-ctx.Done():
	}
	c.mu.Lock()

	c.counters[g].waited += c.now - w.since
	if w.verdict == pending {
		w.verdict = abandoned
	}
	return w.pass
}

func (c *Controller) isGoneLocked(w *waiter) bool {
	return w.verdict == abandoned || c.opts.Disconnected(w.ctx)
}

func (w *waiter) wake(p pass) {
	w.pass = p
	close(w.ready)
}

// grantLocked admits waiting requests while the gate is open.
func (c *Controller) grantLocked(t *table, g gate) {
	if c.running && c.sharesLocked(t, g) {
		c.grantInTurnLocked(t.account, g)
		return
	}
	for len(t.queues[g].waiters) > 0 && (!c.running || t.open(g, c.now)) {
		c.grantOneLocked(t, g)
	}
}

func (c *Controller) grantOneLocked(t *table, g gate) {
	q := &t.queues[g]
	newest := q.newest > 0
	w, p := q.pop(newest), pass{verdict: abandoned}
	if !c.isGoneLocked(w) {
		if p = c.takeLocked(t, g, w.cost); !newest {
			p.oldestOf = q
		}
	}
	w.wake(p)
}

// expireLocked removes the oldest requests, as long as they are abandoned or have waited too long.
func (c *Controller) expireLocked(q *queue) {
	for len(q.waiters) > 0 {
		switch w := q.waiters[0]; {
		case c.isGoneLocked(w):
			q.pop(false).wake(pass{verdict: abandoned})
		case c.now-w.since > c.opts.MaxWait:
			q.pop(false).wake(pass{verdict: timedOut})
		default:
			return
		}
	}
}
