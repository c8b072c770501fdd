package quota

import (
	"fmt"
	"testing"
	"time"
)

// patterns are the ways in which clients spread requests over three nodes.
var patterns = map[string][]int{"even": {0, 1, 2}, "owner": {0}, "other": {2}, "skewed": {1, 1, 1, 1, 1, 1, 1, 1, 0, 2}}

// shapes pair limits with request costs.
var shapes = []load{
	{limit: onDemand(1), cost: 1},
	{limit: onDemand(2), cost: 0.5},
	{limit: onDemand(5), cost: 1},
	{limit: onDemand(5), cost: 400},
	{limit: onDemand(30), cost: 1},
	{limit: onDemand(1000), cost: 25},
	{limit: onDemand(1000), cost: 400},
	{limit: onDemand(3000), cost: 128, estimate: 0.5},
	{limit: Limit{Rate: 20, Burst: 10 * time.Second}, cost: 1},
}

// eachLoad runs a test for every shape and pattern, in both modes.
func eachLoad(t *testing.T, test func(*testing.T, *region, load)) {
	for _, l := range shapes {
		for name, nodes := range patterns {
			for _, observe := range []bool{false, true} {
				l.nodes, l.observe = nodes, observe
				t.Run(fmt.Sprintf("rate=%v,cost=%v,%s,observe=%v", l.limit.Rate, l.cost, name, observe), func(t *testing.T) {
					run(t, 3, func(t *testing.T, r *region) { test(t, r, l) })
				})
			}
		}
	}
}

// period is a minute, or longer if the limit allows fewer than 60 requests in that time.
func (l load) period() time.Duration {
	return time.Duration(max(l.cost/l.limit.Rate, 1)) * time.Minute
}

func TestOverloadIsAdmittedLikeOneBucket(t *testing.T) {
	for _, factor := range []float64{1.2, 4} {
		eachLoad(t, func(t *testing.T, r *region, l load) {
			l.factor, l.poisson = factor, true
			got := r.offer(l, l.period())
			least, most := 0.9*got.ideal, 1.1*got.ideal
			if l.observe {
				// Without asking, each node can admit one request on the same balance.
				most = max(most, l.limit.Rate*l.period().Seconds()+l.limit.capacity()+3*l.cost)
			}
			if got.admitted < least || got.admitted > most {
				t.Errorf("admitted %.0f units of load %v, want %.0f to %.0f", got.admitted, factor, least, most)
			}
		})
	}
}

func TestLoadUnderTheLimitIsNeverRejected(t *testing.T) {
	eachLoad(t, func(t *testing.T, r *region, l load) {
		l.factor = 0.95
		// The load starts cold, jumps to one node, and resumes after a pause.
		for _, nodes := range [][]int{l.nodes, {1}, l.nodes} {
			l.nodes = nodes
			if got := r.offer(l, l.period()/6); got.rejected > 0 {
				t.Errorf("rejected %d requests on nodes %v", got.rejected, nodes)
			}
			if len(nodes) == 1 {
				time.Sleep(5 * time.Second)
			}
		}
	})
}

func TestRejectionsEndWithTheOverload(t *testing.T) {
	eachLoad(t, func(t *testing.T, r *region, l load) {
		l.factor = 5
		r.offer(l, l.period()/12)
		l.factor = 0.8
		r.offer(l, l.period()/6)
		if got := r.offer(l, l.period()/6); got.rejected > 0 {
			t.Errorf("rejected %d requests", got.rejected)
		}
	})
}

func TestBurstsThatMoveBetweenNodes(t *testing.T) {
	for _, c := range []struct{ rate, size int }{{1000, 900}, {30, 25}, {5, 25}, {1, 25}} {
		run(t, 3, func(t *testing.T, r *region) {
			const seconds = 60
			admitted := 0
			for i := range seconds {
				next := time.Now().Add(time.Second)
				for range c.size {
					if r.nodes[i%3].take(onDemand(float64(c.rate)), 1) {
						admitted++
					}
				}
				time.Sleep(time.Until(next))
			}
			if want := min(c.rate, c.size) * seconds; admitted < want || admitted > want+2 {
				t.Errorf("admitted %d in bursts of %d at rate %d", admitted, c.size, c.rate)
			}
		})
	}
}

func TestUnusedLeaseDoesNotStarveAnotherNode(t *testing.T) {
	run(t, 3, func(t *testing.T, r *region) {
		for range 600 {
			r.nodes[1].take(provisioned(100), 1)
		}
		time.Sleep(2*leaseIdle + 10*time.Millisecond)
		if !r.nodes[0].take(provisioned(100), 30000-600+200-1) || !r.nodes[2].take(provisioned(100), 1) {
			t.Error("an idle node kept its lease")
		}
	})
}

func TestOverloadedNodesShareTheLimit(t *testing.T) {
	for _, l := range []load{{limit: onDemand(500), factor: 10}, {limit: onDemand(2), factor: 200}} {
		run(t, 3, func(t *testing.T, r *region) {
			l.cost, l.nodes, l.poisson = 1, patterns["even"], true
			duration := time.Duration(30000/(l.factor*l.limit.Rate)) * time.Second
			got := r.offer(l, duration)
			assertNear(t, "admitted", got.admitted, got.ideal, got.ideal/10)
			for node := range 3 {
				assertNear(t, fmt.Sprint("share of node ", node), got.byNode[node], got.admitted/3, got.admitted/6)
			}
			if perSecond := float64(r.messages.Load()) / duration.Seconds(); perSecond > 40 {
				t.Errorf("%.0f messages a second", perSecond)
			}
		})
	}
}

func TestSteadyLoadNeitherWaitsNorSendsMuch(t *testing.T) {
	for _, limit := range []Limit{onDemand(1000), provisioned(1000)} {
		run(t, 3, func(t *testing.T, r *region) {
			l := load{limit: limit, factor: 0.6, cost: 1, nodes: patterns["even"], poisson: true}
			r.offer(l, 2*time.Second)
			before := r.messages.Load()
			got := r.offer(l, 10*time.Second)
			if messages := r.messages.Load() - before; got.slowest > 0 || got.rejected > 0 || messages > 80 {
				t.Errorf("waited up to %v, rejected %d requests and sent %d messages", got.slowest, got.rejected, messages)
			}
		})
	}
}

func TestManyNodes(t *testing.T) {
	run(t, 20, func(t *testing.T, r *region) {
		l := load{limit: onDemand(300), factor: 0.9, cost: 1}
		for i := range r.nodes {
			l.nodes = append(l.nodes, i)
		}
		if got := r.offer(l, 10*time.Second); got.rejected > 0 {
			t.Errorf("rejected %d requests under the limit", got.rejected)
		}
		l.factor = 3
		got := r.offer(l, 20*time.Second)
		assertNear(t, "admitted", got.admitted, got.ideal, got.ideal/10)
	})
}

func TestObserveNeverWaitsAndLeavesNoDebt(t *testing.T) {
	run(t, 3, func(t *testing.T, r *region) {
		got := r.offer(load{limit: onDemand(5), factor: 50, cost: 1, nodes: patterns["even"], observe: true}, time.Minute)
		if got.slowest > 0 {
			t.Errorf("waited for %v", got.slowest)
		}
		time.Sleep(2 * time.Second)
		assertNear(t, "units after the overload", float64(r.drain(onDemand(5))), 5, 1)
	})
}
