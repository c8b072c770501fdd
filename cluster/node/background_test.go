package node_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/machine"
)

func TestClientsOfOneNodeSlowTheBackgroundWorkOfAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		var requests, step atomic.Uint64
		r.configure = func(c *node.Config) {
			if c.InMemory = true; c.ID == "a" {
				c.Requests = func() uint64 { return requests.Add(step.Load()) }
			}
		}
		r.start(3, "a", "b", "c")
		for _, n := range []uint64{0, 1000, 0} {
			step.Store(n)
			time.Sleep(2*background.BusyFor + background.AnnounceEvery)
			for id, member := range r.nodes {
				if busy := member.BackgroundBudget().Busy(); busy != (n > 0) {
					t.Errorf("with %d requests a second on node a, node %s is busy: %t", n, id, busy)
				}
			}
		}
	})
}

func TestClientsThatQueueTakeTheIdleTimeOfOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		var admissionQueue atomic.Bool
		var idlePercent atomic.Int64
		began := time.Now()
		r.configure = func(c *node.Config) {
			c.InMemory, c.Requests = true, func() uint64 { return 0 }
			c.IdleCPU = func() (idle, all float64) { return 1000, 1000 }
			if c.ID == "a" {
				c.Requests = func() uint64 { return uint64(time.Since(began).Milliseconds()) }
				c.RequestTime = func() time.Duration { return 10_000 * time.Since(began) }
				c.IdleCPU = func() (idle, all float64) { return float64(idlePercent.Load()) / 100, 1 }
				c.RequestsWait = admissionQueue.Load
			}
		}
		r.start(3, "a", "b", "c")
		expect := func(when string, want bool) {
			if pause := r.nodes["b"].BackgroundBudget().Charge(background.Tombstones, time.Second, 0); (pause > 0) != want {
				t.Errorf("%s, a second of work on node b is followed by a pause of %v", when, pause)
			}
		}
		for _, c := range []struct {
			idlePercent           int64
			admissionQueue, pause bool
		}{{100, false, false}, {0, false, true}, {100, false, false}, {30, true, true}, {30, false, false}, {50, true, true}, {70, true, false}} {
			idlePercent.Store(c.idlePercent)
			admissionQueue.Store(c.admissionQueue)
			time.Sleep(time.Minute)
			expect(fmt.Sprintf("with %+v", c), c.pause)
		}
	})
}

func TestCountDoesNotPauseOnANearlyFullDisk(t *testing.T) {
	for name, left := range map[string]uint64{"roomy": 1 << 40, "nearly full": 400 << 20} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &splitRig{region: newRegion(t)}
				defer r.stopAll()
				var free, pauses atomic.Uint64
				free.Store(1 << 40)
				r.configure = func(c *node.Config) {
					c.Partitions, c.MemoryBudget, c.LogSegmentBytes = 1, 32<<20, 1<<20
					c.FreeSpace = func(string) (engine.Space, error) { return engine.Space{Free: free.Load(), Total: 1 << 40}, nil }
				}
				r.start(1, "a")
				r.table("a", "orders")
				for i := range splitItems {
					r.put("a", "orders", fmt.Sprint(i), strings.Repeat("x", 64<<10))
				}
				free.Store(left)
				time.Sleep(time.Minute)
				r.nodes["a"].Checker.PaceBackups(func(context.Context) func() error {
					return func() error { pauses.Add(1); return nil }
				})
				_, err := r.nodes["a"].Router().Page(t.Context(), r.orders("a"), machine.PageRequest{Verified: true}, true)
				clustertest.Must(t, err)
				if n := pauses.Load(); (n > 0) != (name == "roomy") {
					t.Errorf("the count paused %d times", n)
				}
			})
		})
	}
}
