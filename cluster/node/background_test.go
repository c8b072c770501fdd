package node_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/internal/background"
	"github.com/roundtabledb/roundtable/cluster/node"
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
