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
	// maxTurnDebt bounds the pause after many steps have ended at once. Charge enforces the class's share anyway.
	maxTurnDebt = time.Second
)

// Turn is a place in the node's queue for steps of the class Indexes. One that is abandoned expires by itself.
type Turn struct {
	budget *Budget
	ready  chan struct{}
	// expiry passes the turn on. It is set before ready is closed.
	expiry *time.Timer
}

// turnQueue is guarded by the budget's lock.
type turnQueue struct {
	taken   int
	waiting []*Turn
	// paidAt is when the steps so far are paid for.
	paidAt time.Time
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
		t.expiry = time.AfterFunc(maxTurn, b.passTurn)
		close(t.ready)
	}
}

func (b *Budget) passTurn() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.passTurnLocked()
}

func (b *Budget) passTurnLocked() {
	if owed := time.Until(b.turns.paidAt); owed > 0 {
		time.AfterFunc(owed, b.passTurn)
		return
	}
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
	if t == nil {
		return
	}
	b := t.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	q, now := &b.turns, time.Now()
	// The step's own duration counts towards its cost. Idle time before it does not.
	owed := max(q.paidAt.Sub(now), -work) + time.Duration(float64(work)/b.rateLocked(Indexes, 0, now))
	q.paidAt = now.Add(min(owed, maxTurnDebt))
	if t.expiry.Stop() {
		b.passTurnLocked()
	}
}
