package router

import (
	"fmt"
	"slices"
	"testing"
)

// This is a model of how transactions over several partitions are to be done: two of them,
// both on one item in each of two partitions, in every order in which their steps can be
// taken. A coordinator may die at any step, which is no step of its own: what it would do
// next just never comes. Messages may be late, and Prepare may come twice. The table of the first
// partition may be deleted meanwhile.

const (
	open = iota
	committed
	aborted
)

// modelTxn is a transaction. Its decision lies in its anchor, the partition with its number.
type modelTxn struct {
	decision int8
	// prepares counts how often Prepare may still reach a partition, and prepared says that
	// the coordinator knows it has a lock there.
	prepares [2]int8
	prepared [2]bool
	// committing says that Commit is under way.
	committing bool
	// settled says that the coordinator has sent Commit, or has given the transaction up: it
	// does one of them at most.
	settled, givenUp bool
	// old says that Prepare is refused for its age.
	old bool
}

type modelRegion struct {
	txns [2]modelTxn
	// lock is who has locked a partition's item, -1 for nobody. done says that a partition
	// remembers to be through with a transaction, and applied how often it was carried out.
	lock    [2]int8
	done    [2][2]bool
	applied [2][2]int8
	// end is how far the first partition has come towards its own.
	end int8
}

const (
	staying = iota
	closed  // nothing is committed there any more
	clear   // and all others have heard what was
	gone
)

// modelFaults are rules left out.
type modelFaults struct {
	sharedLocks  bool // a second transaction takes a lock that is taken
	hasty        bool // Commit is sent before all have prepared
	guesses      bool // a lock is released without a decision
	relocks      bool // a partition does not remember what it is through with
	forgetsEarly bool // a decision goes before all have finished
	fickle       bool // a transaction is given up after Commit was sent
	keepsAnchor  bool // to abort leaves the anchor's lock, which then outlives the decision
	dropsDecided bool // a partition goes before others have heard what was committed there
	dropsOpen    bool // a partition goes while transactions can be committed there
}

func newModelRegion() modelRegion {
	r := modelRegion{lock: [2]int8{-1, -1}}
	for t := range r.txns {
		r.txns[t].prepares = [2]int8{2, 2}
	}
	return r
}

// next is every state that one step leads to.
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
			if all := x.prepared; !x.settled && (all == [2]bool{true, true} || f.hasty && all[t]) {
				x.settled, x.committing = true, true
			}
		})
		step(func(n *modelRegion) {
			x := &n.txns[t]
			x.givenUp = x.givenUp || !x.settled || f.fickle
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

// commit is Commit at the anchor: the decision and the anchor's part in one.
func (r *modelRegion) commit(t int, f modelFaults) {
	x := &r.txns[t]
	if !x.committing {
		return
	}
	x.committing = false
	if t == 0 && (r.end == gone || r.end != staying && !f.dropsOpen) {
		return // who asks next aborts it
	}
	if x.decision == open && r.lock[t] == int8(t) {
		x.decision = committed
		r.release(t, t)
	}
}

// abort is Abort at the anchor, which anybody may send at any time.
func (r *modelRegion) abort(t int, f modelFaults) {
	x := &r.txns[t]
	if x.decision != open || t == 0 && r.end == gone {
		return
	}
	x.decision = aborted
	r.done[t][t] = true
	if r.lock[t] == int8(t) && !f.keepsAnchor {
		r.release(t, t)
	}
}

// finish is Finish at a partition, from whoever knows the decision, or from the coordinator
// that will not commit.
func (r *modelRegion) finish(t, p int, f modelFaults) {
	lost := t == 0 && r.end == gone // with the anchor, the decision is gone
	if r.lock[p] == int8(t) && (r.txns[t].decision != open || r.txns[t].givenUp || f.guesses || lost) {
		r.release(t, p)
	}
}

// drop takes the first partition a step towards its end.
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

// forget drops what is remembered of a transaction, when Prepare cannot come any more.
func (r *modelRegion) forget(t int, f modelFaults) {
	x := &r.txns[t]
	finished := (r.done[0][t] || r.end == gone) && r.done[1][t]
	if x.old && (x.decision == aborted || x.decision == committed && (finished || f.forgetsEarly)) {
		x.decision = open
		r.done[0][t], r.done[1][t] = false, false
	}
}

// wrong says what a strong read, which asks for the decision where it meets a lock, could
// see that it must not.
func (r *modelRegion) wrong() string {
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
			seen[0] = 1 // it was answered, whatever is left of it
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

// explore goes through all states, and returns the way to the first that is wrong.
func explore(f modelFaults) (states int, way []modelRegion, fault string) {
	first := newModelRegion()
	from := map[modelRegion]modelRegion{first: first}
	for queue := []modelRegion{first}; len(queue) > 0; queue = queue[1:] {
		r := queue[0]
		if fault := r.wrong(); fault != "" {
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

// TestProtocol tries all orders of the protocol's steps, and then each rule's absence,
// which has to do harm: else the rule, or the model, would be good for nothing.
func TestProtocol(t *testing.T) {
	states, way, fault := explore(modelFaults{})
	if fault != "" {
		for _, r := range way {
			t.Logf("%+v", r)
		}
		t.Errorf("%s after %d steps", fault, len(way))
	}
	t.Logf("%d states", states)
	for _, f := range []modelFaults{{sharedLocks: true}, {hasty: true}, {guesses: true}, {relocks: true}, {forgetsEarly: true}, {fickle: true}, {keepsAnchor: true}, {dropsDecided: true}, {dropsOpen: true}} {
		t.Run(fmt.Sprintf("%+v", f), func(t *testing.T) {
			if _, way, fault := explore(f); fault == "" {
				t.Error("nothing goes wrong without this rule")
			} else {
				t.Logf("%s after %d steps", fault, len(way))
			}
		})
	}
}
