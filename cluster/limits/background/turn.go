package background

import (
	"slices"
	"time"
)

// Every peer applies each step of a backfill, so the steps of many partitions at once would occupy all CPUs.
const (
	// cpusPerTurn is for how many CPUs a node runs one step at a time.
	cpusPerTurn = 4
	// maxTurn is how long a step keeps its turn. A longer one is waiting, perhaps for a quorum.
	maxTurn = 20 * time.Millisecond
)

// Turn is a place in the node's queue for steps of the class Indexes. One that is abandoned expires by itself.
type Turn struct {
	budget *Budget
	ready  chan struct{}
	// These are set before ready is closed. expiry passes the turn on.
	began  time.Time
	expiry *time.Timer
}

// turnQueue is guarded by the budget's lock.
type turnQueue struct {
	taken   int
	waiting []*Turn
}

func (b *Budget) concurrentTurns() int { return max(1, int(b.cpus)/cpusPerTurn) }

// RequestTurn joins the queue. It returns nil if steps need no turns: without clients, or if an operator has raised the floor.
func (b *Budget) RequestTurn() *Turn {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.clients.busy(time.Now()) || b.bounds().Min > DefaultFloor {
		return nil
	}
	t := &Turn{budget: b, ready: make(chan struct{})}
	b.turns.waiting = append(b.turns.waiting, t)
	b.grantTurnLocked()
	return t
}

func (b *Budget) grantTurnLocked() {
	if q := &b.turns; len(q.waiting) > 0 && q.taken < b.concurrentTurns() {
		t := q.waiting[0]
		q.waiting, q.taken = slices.Delete(q.waiting, 0, 1), q.taken+1
		t.began, t.expiry = time.Now(), time.AfterFunc(maxTurn, b.passTurn)
		close(t.ready)
	}
}

func (b *Budget) passTurn() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.turns.taken--
	b.grantTurnLocked()
}

// Ready is closed once the step may run. It is nil for a nil Turn.
func (t *Turn) Ready() <-chan struct{} {
	if t == nil {
		return nil
	}
	return t.ready
}

// Waits reports whether the step may not run yet. A nil Turn does not wait.
func (t *Turn) Waits() bool {
	if t == nil {
		return false
	}
	select {
	case <-t.ready:
		return false
	default:
		return true
	}
}

// End follows the step, which was charged work. The next turn begins when the class has earned that much, so that
// saved-up credit causes no burst. End does nothing to a nil Turn.
func (t *Turn) End(work time.Duration) {
	if t == nil || !t.expiry.Stop() {
		return
	}
	b := t.budget
	b.mu.Lock()
	rate := b.rateLocked(Indexes, 0, time.Now()) / float64(b.concurrentTurns())
	b.mu.Unlock()
	if pause := time.Duration(float64(work)/rate) - time.Since(t.began); pause > 0 {
		t.expiry.Reset(pause)
	} else {
		b.passTurn()
	}
}
