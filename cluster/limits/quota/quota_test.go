package quota

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// onEachNode runs a test on a single node, on the owner of testKey among three, and on another node.
func onEachNode(t *testing.T, test func(*testing.T, *region, *fakeNode)) {
	for name, at := range map[string]struct{ size, node int }{"single": {1, 0}, "owner": {3, 0}, "other": {3, 2}} {
		t.Run(name, func(t *testing.T) {
			run(t, at.size, func(t *testing.T, r *region) { test(t, r, r.nodes[at.node]) })
		})
	}
}

func TestBurstAccumulatesUpToItsLimit(t *testing.T) {
	for _, size := range []int{1, 3} {
		run(t, size, func(t *testing.T, r *region) {
			limit := provisioned(1)
			assertNear(t, "first burst", float64(r.drain(limit)), 300, 1)
			time.Sleep(100 * time.Second)
			assertNear(t, "after 100 s", float64(r.drain(limit)), 100, 1)
			time.Sleep(time.Hour)
			assertNear(t, "after an hour", float64(r.drain(limit)), 300, 1)
		})
	}
}

func TestBatchIsAdmittedInPart(t *testing.T) {
	onEachNode(t, func(t *testing.T, _ *region, n *fakeNode) {
		admitted := 0
		for range 25 {
			if n.take(onDemand(5), 1) {
				admitted++
			}
		}
		// A sixth item passes on what was refilled during the round trips.
		if admitted < 5 || admitted > 6 {
			t.Errorf("admitted %d of 25 items, want 5 or 6", admitted)
		}
	})
}

func TestConcurrentRequestsDoNotShareAToken(t *testing.T) {
	for _, rate := range []float64{1, 5, 40, 1000} {
		run(t, 3, func(t *testing.T, r *region) {
			var admitted atomic.Int64
			var clients sync.WaitGroup
			for i := range 64 {
				clients.Go(func() {
					if r.nodes[i%3].take(onDemand(rate), 1) {
						admitted.Add(1)
					}
				})
			}
			clients.Wait()
			tolerance := 1 + rate/10
			if rate > 64 {
				tolerance = 0
			}
			assertNear(t, fmt.Sprint("admitted at rate ", rate), float64(admitted.Load()), min(rate, 64), tolerance)
		})
	}
}

func TestLargeItemLeavesDebtOnAllNodes(t *testing.T) {
	onEachNode(t, func(t *testing.T, r *region, n *fakeNode) {
		for _, estimate := range []float64{400, 1} {
			if !n.request(load{limit: onDemand(5), cost: 400, estimate: estimate}) {
				t.Fatal("a full bucket rejected a large item")
			}
			time.Sleep(78 * time.Second)
			if got := r.drain(onDemand(5)); got != 0 {
				t.Errorf("admitted %d units before the debt was paid", got)
			}
			time.Sleep(3 * time.Second)
			assertNear(t, "admitted after the debt was paid", float64(r.drain(onDemand(5))), 5, 1)
			time.Sleep(3 * time.Second)
		}
	})
}

func TestRejectionTakesNothing(t *testing.T) {
	onEachNode(t, func(t *testing.T, r *region, n *fakeNode) {
		empty := Charge{Key: Key{Table: testKey.Table, Index: 1, Write: true}, Limit: onDemand(1), Units: 400}
		n.Admit([]Charge{empty})
		for range 100 {
			charges := []Charge{{Key: testKey, Limit: provisioned(1), Units: 50}, empty}
			if n.Admit(charges) || charges[0].Exceeded || !charges[1].Exceeded {
				t.Fatalf("charges = %+v, want only the second exceeded", charges)
			}
			n.Settle(&charges[0], 70)
			time.Sleep(10 * time.Millisecond)
		}
		// A lease of one unit can come on top of a full bucket.
		assertNear(t, "units left", float64(r.drain(provisioned(1))), 301, 1)
	})
}

func TestTransactionIsAdmittedWhole(t *testing.T) {
	onEachNode(t, func(t *testing.T, r *region, n *fakeNode) {
		charges := make([]Charge, 100)
		for i := range charges {
			charges[i] = Charge{Key: testKey, Limit: onDemand(5), Units: 2}
		}
		if !n.Admit(charges) {
			t.Fatal("a full bucket rejected a transaction")
		}
		time.Sleep(38 * time.Second)
		if n.Admit(charges) {
			t.Error("admitted a transaction before the previous one was paid for")
		}
		time.Sleep(2 * time.Second)
		if !n.Admit(charges) {
			t.Error("rejected a transaction after the previous one was paid for")
		}
	})
}

func TestRefundReachesOtherNodes(t *testing.T) {
	onEachNode(t, func(t *testing.T, r *region, n *fakeNode) {
		charges := []Charge{{Key: testKey, Limit: onDemand(5), Units: 400}}
		n.Admit(charges)
		if r.nodes[len(r.nodes)/2].take(onDemand(5), 1) {
			t.Fatal("the estimate was not taken")
		}
		n.Settle(&charges[0], 0)
		n.Settle(&charges[0], 0)
		time.Sleep(maxRetry)
		assertNear(t, "units after the refund", float64(r.drain(onDemand(5))), 5, 1)
	})
}

func TestChargeWithoutUnitsOnlyChecks(t *testing.T) {
	onEachNode(t, func(t *testing.T, _ *region, n *fakeNode) {
		for range 20 {
			if !n.take(onDemand(1), 0) {
				t.Fatal("checks emptied the bucket")
			}
		}
		n.take(onDemand(1), 10)
		time.Sleep(time.Second)
		if n.take(onDemand(1), 0) {
			t.Error("a bucket in debt passed the check")
		}
	})
}

func TestLimitChangesAtOnce(t *testing.T) {
	onEachNode(t, func(t *testing.T, r *region, n *fakeNode) {
		n.take(onDemand(1), 10)
		if n.take(onDemand(1), 1) {
			t.Fatal("a bucket in debt admitted a request")
		}
		time.Sleep(20 * time.Millisecond)
		if got := r.offer(load{limit: provisioned(1000), factor: 0.9, cost: 1, nodes: []int{len(r.nodes) - 1}}, 2*time.Second); got.rejected > 0 {
			t.Errorf("rejected %d requests after the limit was raised", got.rejected)
		}
		assertNear(t, "units after the limit was lowered", float64(r.drain(onDemand(5))), 8, 3)
	})
}

func TestChangeOfLimitLosesNoTokens(t *testing.T) {
	run(t, 3, func(t *testing.T, r *region) {
		n := r.nodes[2]
		// While a request waits for two owners, the limit of the bucket that has answered changes.
		other := Key{Table: testKey.Table}
		for !r.nodes[1].outranks(r.nodes[0], other) || !r.nodes[1].outranks(n, other) {
			other.Partition++
		}
		r.nodes[1].set(isolated, false)
		time.AfterFunc(10*time.Millisecond, func() { n.take(provisioned(2), 0) })
		n.Admit([]Charge{{Key: testKey, Limit: provisioned(1), Units: 100}, {Key: other, Limit: provisioned(1), Units: 1}})
		r.nodes[1].set(healthy, false)
		assertNear(t, "units left", float64(r.drain(provisioned(2))), 200, 4)
	})
}

// A new table's burst grows with its age.
func TestGrowingBurst(t *testing.T) {
	run(t, 3, func(t *testing.T, r *region) {
		admitted := 0.0
		for age := range 60 {
			l := load{limit: Limit{Rate: 50, Burst: time.Duration(age+1) * time.Second}, factor: 4, cost: 1, nodes: patterns["even"]}
			admitted += r.offer(l, time.Second).admitted
		}
		assertNear(t, "admitted", admitted, 61*50, 15)
	})
}

func TestInvalidChargesAreHarmless(t *testing.T) {
	onEachNode(t, func(t *testing.T, r *region, n *fakeNode) {
		for _, bad := range []float64{0, -1, math.NaN(), math.Inf(-1)} {
			if !n.take(onDemand(bad), 1000) || !n.take(onDemand(math.Inf(1)), 1000) {
				t.Errorf("rate %v is a limit", bad)
			}
			charges := []Charge{{Key: testKey, Limit: onDemand(5), Units: bad}}
			n.Admit(charges)
			n.Settle(&charges[0], bad)
		}
		n.Admit([]Charge{{Key: Key{Table: strings.Repeat("x", 300)}, Limit: onDemand(5), Units: 1}})
		assertNear(t, "units left", float64(r.drain(onDemand(5))), 5, 1)
		if failures := n.Stats().LeaseFailures; failures > 0 {
			t.Errorf("%d messages failed", failures)
		}
	})
}

func TestIdleNodesForgetAndFallSilent(t *testing.T) {
	run(t, 3, func(t *testing.T, r *region) {
		r.offer(load{limit: provisioned(100), factor: 2, cost: 1, nodes: []int{0, 1, 2}}, 3*time.Second)
		time.Sleep(3 * time.Second)
		before := r.messages.Load()
		time.Sleep(2 * idleSweep)
		if sent := r.messages.Load() - before; sent > 0 {
			t.Errorf("idle nodes sent %d messages", sent)
		}
		for _, n := range r.nodes {
			n.mu.Lock()
			if len(n.buckets) > 0 || n.sweepAt != 0 {
				t.Errorf("%s has %d buckets and a sweep at %v", n.id, len(n.buckets), n.sweepAt)
			}
			n.mu.Unlock()
		}
	})
}

func TestMessagesAreBatchedAndBounded(t *testing.T) {
	run(t, 3, func(t *testing.T, r *region) {
		const partitions = 3000
		var clients sync.WaitGroup
		for i := range uint64(partitions) {
			clients.Go(func() {
				if !r.nodes[0].Admit([]Charge{{Key: Key{Table: testKey.Table, Partition: i + 1}, Limit: onDemand(1000), Units: 1}}) {
					t.Error("a full bucket rejected a request")
				}
			})
		}
		clients.Wait()
		if messages, size := r.messages.Load(), r.largest.Load(); messages > 25 || size > 16<<10 {
			t.Errorf("sent %d messages of up to %d bytes", messages, size)
		}
		for _, n := range r.nodes[1:] {
			assertNear(t, "buckets owned", float64(n.Stats().Buckets), partitions/3, partitions/30)
		}
	})
}

func TestCloseReleasesWaitingRequests(t *testing.T) {
	run(t, 3, func(t *testing.T, r *region) {
		r.nodes[0].set(isolated, false)
		time.AfterFunc(time.Millisecond, r.nodes[1].Close)
		start := time.Now()
		waiting := r.nodes[1].take(onDemand(1), 100)
		later := r.nodes[1].take(onDemand(1), 100)
		if !waiting || !later || time.Since(start) != time.Millisecond {
			t.Errorf("a closed Limiter rejected a request or held it for %v", time.Since(start))
		}
	})
}

func twoCharges() [2]Charge {
	return [2]Charge{
		{Key: testKey, Limit: provisioned(1e9), Units: 1},
		{Key: Key{Table: testKey.Table, Partition: 7, Write: true}, Limit: onDemand(1e9), Units: 1},
	}
}

func TestRequestPathDoesNotAllocate(t *testing.T) {
	onEachNode(t, func(t *testing.T, _ *region, n *fakeNode) {
		n.take(onDemand(1), 0)
		allocations := testing.AllocsPerRun(1000, func() {
			charges := twoCharges()
			n.Admit(charges[:])
			n.Settle(&charges[0], 2)
		})
		if allocations > 0 {
			t.Errorf("%v allocations per request", allocations)
		}
	})
}

func BenchmarkAdmit(b *testing.B) {
	l := New(Options{})
	defer l.Close()
	b.ReportAllocs()
	for b.Loop() {
		charges := twoCharges()
		l.Admit(charges[:])
		l.Settle(&charges[0], 1)
	}
}
