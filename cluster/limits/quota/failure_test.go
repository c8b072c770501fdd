package quota

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// gossipDelay is how long a failed node still counts as alive.
const gossipDelay = 5 * time.Second

func TestLosingANodeRejectsNothingUnderTheLimit(t *testing.T) {
	loads := []load{{limit: onDemand(1), cost: 1}, {limit: onDemand(5), cost: 1}, {limit: onDemand(1000), cost: 20}, {limit: provisioned(1), cost: 1}}
	for _, l := range loads {
		for name, nodes := range patterns {
			for _, fault := range []condition{crashed, isolated} {
				for lost := range 3 {
					l.factor, l.nodes = 0.9, nodes
					t.Run(fmt.Sprintf("limit=%v,%s,fault=%d,lost=%d", l.limit, name, fault, lost), func(t *testing.T) {
						run(t, 3, func(t *testing.T, r *region) { loseNode(t, r, l, fault, lost) })
					})
				}
			}
		}
	}
}

func loseNode(t *testing.T, r *region, l load, fault condition, lost int) {
	offer := func(phase string, l load) {
		if got := r.offer(l, gossipDelay); got.rejected > 0 || got.slowest > maxWait {
			t.Errorf("%s: rejected %d requests, and held one for %v", phase, got.rejected, got.slowest)
		}
	}
	if l.limit.Burst > time.Second {
		// A saved burst would hide any fault.
		r.nodes[0].take(l.limit, l.limit.capacity()-l.limit.Rate)
	}
	offer("before the fault", l)

	// The clients of a crashed node all move to one other node. Those of an isolated node stay.
	during := l
	during.nodes = slices.Clone(l.nodes)
	for i, node := range during.nodes {
		if node == lost && fault == crashed {
			during.nodes[i] = (lost + 2) % 3
		}
	}
	r.nodes[lost].set(fault, false)
	offer("before gossip notices", during)
	r.nodes[lost].set(fault, true)
	offer("after gossip notices", during)

	if fault == crashed {
		r.nodes[lost].Close()
		r.nodes[lost].start()
	}
	r.nodes[lost].set(healthy, false)
	offer("after recovery", l)
}

func TestLimitHoldsWithoutTheOwner(t *testing.T) {
	for _, fault := range []condition{crashed, isolated, outdated, garbled} {
		run(t, 3, func(t *testing.T, r *region) {
			l := load{limit: provisioned(20), factor: 3, cost: 1, nodes: []int{1, 2}}
			r.nodes[0].take(l.limit, l.limit.capacity())
			r.offer(l, time.Second)

			// Gossip never notices, as with an older release. Neither change of owner grants a new burst.
			r.nodes[0].set(fault, false)
			assertNear(t, fmt.Sprint("admitted with fault ", fault), r.offer(l, time.Minute).admitted, 1200, 60)
			if stats := r.nodes[2].Stats(); stats.UnreachableNodes != 1 || stats.LeaseFailures == 0 || stats.LeaseFailures > 61 {
				t.Errorf("stats with fault %d = %+v", fault, stats)
			}
			r.nodes[0].set(healthy, false)
			assertNear(t, "admitted after recovery", r.offer(l, time.Minute).admitted, 1200, 60)
			if stats := r.nodes[2].Stats(); stats.UnreachableNodes != 0 {
				t.Errorf("stats after recovery = %+v", stats)
			}
		})
	}
}

func TestIsolatedNodeEnforcesTheWholeLimit(t *testing.T) {
	run(t, 10, func(t *testing.T, r *region) {
		r.nodes[9].set(isolated, false)
		got := r.offer(load{limit: onDemand(20), factor: 3, cost: 1, nodes: []int{9}}, time.Minute)
		assertNear(t, "admitted", got.admitted, 1200, 200)
		if got.slowest > maxWait {
			t.Errorf("a request waited for %v", got.slowest)
		}
	})
}

// TestUncoordinatedNodesExceedTheLimit is the negative control of the load tests.
func TestUncoordinatedNodesExceedTheLimit(t *testing.T) {
	run(t, 3, func(t *testing.T, r *region) {
		for _, n := range r.nodes {
			n.set(healthy, true)
		}
		got := r.offer(load{limit: onDemand(20), factor: 4, cost: 1, nodes: patterns["even"]}, time.Minute)
		assertNear(t, "admitted", got.admitted, 3*got.ideal, got.ideal/10)
	})
}
