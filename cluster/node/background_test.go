package node_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/internal/background"
	"github.com/roundtabledb/roundtable/cluster/internal/clustertest"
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
				r.nodes["a"].PaceBackups(func(context.Context) func() error {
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
