package host_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// Nothing takes time here, unless a frame or a sync waits for a task that nobody ends.
func TestBusyNodeWaitsOnlyForRunnableWork(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const groups = 8
		r := newRegion(t, 3)
		r.start()
		for i := range cluster.GroupID(groups) {
			r.create(r.birth(g1+i, 3))
		}
		load := func(when string, but ...*node) {
			leaders := map[cluster.GroupID]*node{}
			for i := range cluster.GroupID(groups) {
				leaders[g1+i] = r.leader(g1+i, but...)
				leaders[g1+i].mustPut(g1+i, "k", "v")
			}
			time.Sleep(5 * time.Second)
			began := time.Now()
			var all sync.WaitGroup
			for id, leader := range leaders {
				all.Go(func() {
					for i := range 100 {
						leader.mustPut(id, "k", fmt.Sprint(i))
					}
				})
			}
			if all.Wait(); time.Since(began) >= time.Millisecond {
				t.Errorf("%s, the writes waited for %v", when, time.Since(began))
			}
		}
		load("with all nodes")
		r.nodes[2].stop()
		load("without a node", r.nodes[2])
	})
}
