package router

import (
	"fmt"
	"slices"
	"testing"
)

// This file model-checks two-phase commit. Two transactions each write the same item in
// each of two partitions, in every interleaving. A coordinator crash needs no step of its
// own: its next step just never runs. Messages may be delayed, Prepare may be duplicated,
// and the first partition's table may be deleted.

const (
	open = iota
	committed
	aborted
)

// modelTxn is a transaction. Its primary is the partition with the same index.
type modelTxn struct {
	decision int8
	// prepares counts the remaining deliveries of Prepare per partition. prepared is set once
	// the coordinator knows that it holds the lock.
	prepares [2]int8
	prepared [2]bool
	// committing is set while Commit is in flight.
	committing bool
	// settled is set once the coordinator has sent Commit or aborted. It never does both.
	settled, givenUp bool
	// old is set once Prepare is rejected as expired.
	old bool
}

type modelRegion struct {
	txns [2]modelTxn
	// lock is the holder of each item's lock, or -1. done is set while a partition remembers a
	// finished transaction, and applied counts how often it was applied.
	lock    [2]int8
	done    [2][2]bool
	applied [2][2]int8
	// end is the deletion stage of the first partition.
	end int8
}

const (
	staying = iota
	closed  // accepts no more commits
	clear   // all secondaries have its decisions
	gone
)

// modelFaults disables protocol rules, for negative controls.
type modelFaults struct {
	sharedLocks       bool // a second transaction takes a lock that is taken
	commitsEarly      bool // Commit is sent before all have prepared
	guesses           bool // a lock is released without a decision
	relocks           bool // a partition forgets finished transactions
	forgetsEarly      bool // the commit record is deleted before all have finished
	abortsAfterCommit bool // a transaction is given up after Commit was sent
	keepsPrimaryLock  bool // an abort leaves the primary lock, which outlives the decision
	dropsDecided      bool // a partition is deleted before the secondaries have its decisions
	dropsOpen         bool // a partition is deleted while it accepts commits
}

func newModelRegion() modelRegion {
	r := modelRegion{lock: [2]int8{-1, -1}}
	for t := range r.txns {
		r.txns[t].prepares = [2]int8{2, 2}
	}
	return r
}

// next returns all successor states.
func (r modelRegion) next(f modelFaults) (states []modelRegion) {
	step := func(change func(*modelRegion)) {
		n := r
		if change(&n); n != r {
			states = append(states, n)
		}
	}
	for t := range r.txns {
		for p := range r.lock {
			step(func(n *modelRegion) { n.prepare(t, p, f) })
			step(func(n *modelRegion) { n.finish(t, p, f) })
		}
		step(func(n *modelRegion) {
			x := &n.txns[t]
			if all := x.prepared; !x.settled && (all == [2]bool{true, true} || f.commitsEarly && all[t]) {
				x.settled, x.committing = true, true
			}
		})
		step(func(n *modelRegion) {
			x := &n.txns[t]
			x.givenUp = x.givenUp || !x.settled || f.abortsAfterCommit
			x.settled = true
		})
		step(func(n *modelRegion) { n.commit(t, f) })
		step(func(n *modelRegion) { n.abort(t, f) })
		step(func(n *modelRegion) { n.txns[t].old = true })
		step(func(n *modelRegion) { n.forget(t, f) })
	}
	step(func(n *modelRegion) { n.drop(f) })
	return states
}

// prepare is Prepare at a partition.
func (r *modelRegion) prepare(t, p int, f modelFaults) {
	x := &r.txns[t]
	if x.prepares[p] == 0 {
		return
	}
	x.prepares[p]--
	if p == 0 && r.end == gone || x.old || r.done[p][t] && !f.relocks || r.lock[p] >= 0 && !f.sharedLocks {
		return
	}
	r.lock[p] = int8(t)
	x.prepared[p] = true
}

// commit records the decision and applies the primary's write atomically.
func (r *modelRegion) commit(t int, f modelFaults) {
	x := &r.txns[t]
	if !x.committing {
		return
	}
	x.committing = false
	if t == 0 && (r.end == gone || r.end != staying && !f.dropsOpen) {
		return // the next resolver aborts it
	}
	if x.decision == open && r.lock[t] == int8(t) {
		x.decision = committed
		r.release(t, t)
	}
}

// abort aborts at the primary. Any node may do so at any time.
func (r *modelRegion) abort(t int, f modelFaults) {
	x := &r.txns[t]
	if x.decision != open || t == 0 && r.end == gone {
		return
	}
	x.decision = aborted
	r.done[t][t] = true
	if r.lock[t] == int8(t) && !f.keepsPrimaryLock {
		r.release(t, t)
	}
}

// finish is sent by a node that knows the decision, or by a coordinator that will not commit.
func (r *modelRegion) finish(t, p int, f modelFaults) {
	lost := t == 0 && r.end == gone // the decision was deleted with the primary
	if r.lock[p] == int8(t) && (r.txns[t].decision != open || r.txns[t].givenUp || f.guesses || lost) {
		r.release(t, p)
	}
}

// drop advances the deletion of the first partition.
func (r *modelRegion) drop(f modelFaults) {
	asked := r.txns[0].decision == committed && !r.done[1][0]
	if r.end == gone || r.end == closed && asked && !f.dropsDecided {
		return
	}
	if r.end++; r.end == gone {
		r.lock[0] = -1
	}
}

func (r *modelRegion) release(t, p int) {
	r.lock[p], r.done[p][t] = -1, true
	if r.txns[t].decision == committed && !(t == 0 && r.end == gone) {
		r.applied[p][t]++
	}
}

// forget drops a transaction's records once Prepare can no longer arrive.
func (r *modelRegion) forget(t int, f modelFaults) {
	x := &r.txns[t]
	finished := (r.done[0][t] || r.end == gone) && r.done[1][t]
	if x.old && (x.decision == aborted || x.decision == committed && (finished || f.forgetsEarly)) {
		x.decision = open
		r.done[0][t], r.done[1][t] = false, false
	}
}

// violation describes an anomaly visible to a strong read that resolves locks, if any.
func (r *modelRegion) violation() string {
	for t := range r.txns {
		var seen [2]int8
		for p := range seen {
			seen[p] = r.applied[p][t]
			if r.lock[p] == int8(t) && r.txns[t].decision == committed {
				seen[p]++
			}
		}
		switch {
		case r.end == gone && r.txns[t].decision == committed && r.done[1][t]:
			seen[0] = 1 // it was acknowledged, even if its table is gone
		case r.end == gone:
			seen[0] = seen[1]
		}
		if seen[0] != seen[1] {
			return "half a transaction"
		}
		if seen[0] > 1 {
			return "a transaction twice"
		}
	}
	return ""
}

// explore visits all states and returns the path to the first violation.
func explore(f modelFaults) (states int, way []modelRegion, fault string) {
	first := newModelRegion()
	from := map[modelRegion]modelRegion{first: first}
	for queue := []modelRegion{first}; len(queue) > 0; queue = queue[1:] {
		r := queue[0]
		if fault := r.violation(); fault != "" {
			for ; r != first; r = from[r] {
				way = append(way, r)
			}
			slices.Reverse(way)
			return len(from), way, fault
		}
		next := r.next(f)
		if len(next) == 0 && r.lock != [2]int8{-1, -1} {
			return len(from), []modelRegion{r}, "a lock for ever"
		}
		for _, n := range next {
			if _, known := from[n]; !known {
				from[n] = r
				queue = append(queue, n)
			}
		}
	}
	return len(from), nil, ""
}

// TestProtocol checks all interleavings. It then disables each rule and expects a
// violation, which shows that the rule is needed and that the model can fail.
func TestProtocol(t *testing.T) {
	states, way, fault := explore(modelFaults{})
	if fault != "" {
		for _, r := range way {
			t.Logf("%+v", r)
		}
		t.Errorf("%s after %d steps", fault, len(way))
	}
	t.Logf("%d states", states)
	for _, f := range []modelFaults{{sharedLocks: true}, {commitsEarly: true}, {guesses: true}, {relocks: true}, {forgetsEarly: true}, {abortsAfterCommit: true}, {keepsPrimaryLock: true}, {dropsDecided: true}, {dropsOpen: true}} {
		t.Run(fmt.Sprintf("%+v", f), func(t *testing.T) {
			if _, way, fault := explore(f); fault == "" {
				t.Error("nothing goes wrong without this rule")
			} else {
				t.Logf("%s after %d steps", fault, len(way))
			}
		})
	}
}
