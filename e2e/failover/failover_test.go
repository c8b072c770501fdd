package failover_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// write starts n writes at each host, one every interval, and returns their sorted latencies.
func (d *deployment) write(hosts []*host, n int, interval time.Duration) []time.Duration {
	latencies := make([]time.Duration, n*len(hosts))
	var writes sync.WaitGroup
	for i := range n {
		for j, h := range hosts {
			writes.Go(func() {
				begin := time.Now()
				if _, err := h.call("PutItem", fmt.Sprintf(`{"TableName":"orders","Item":{"pk":{"S":"%d"}}}`, i)); err != nil {
					d.t.Error(err)
				}
				latencies[i*len(hosts)+j] = time.Since(begin)
			})
		}
		time.Sleep(interval)
	}
	writes.Wait()
	slices.Sort(latencies)
	return latencies
}

// expectFailover loses a host, and checks that the others can write to all partitions within 3 s.
func (d *deployment) expectFailover(lost *host) {
	d.isolate(lost)
	others := slices.DeleteFunc(slices.Clone(d.replicas), func(h *host) bool { return h == lost })
	took := slices.Max(d.write(others, 24, 0))
	d.t.Logf("without %s, writes resumed after %v", lost.name, took)
	if took > 3*time.Second {
		d.t.Error("want at most 3s")
	}
	d.net.HealAll()
	time.Sleep(8 * time.Second)
}

func TestWriteTakesOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := start(t, options{nodes: 1, partitions: 1})
		for _, interval := range []time.Duration{100 * time.Millisecond, 7 * time.Millisecond, time.Millisecond} {
			median := d.write([]*host{d.leader()}, 100, interval)[50]
			t.Logf("one write every %v: median %v", interval, median)
			if median < roundTrip || median > roundTrip*13/10 {
				t.Error("want 1 to 1.3 round trips")
			}
		}
	})
}

func TestRegionLoss(t *testing.T) {
	for _, witness := range []bool{false, true} {
		t.Run(fmt.Sprint("witness=", witness), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := start(t, options{nodes: 1, partitions: 6, witness: witness})
				for _, h := range d.hosts {
					d.write(d.replicas, 24, 0)
					d.expectFailover(h)
				}
			})
		})
	}
}

// Only one of the followers has the leader's last entry, so only that one can be elected.
func TestRegionLossWithLaggingFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := start(t, options{nodes: 1, partitions: 1})
		for trial := range 4 {
			leader := d.leader()
			followers := slices.DeleteFunc(slices.Clone(d.hosts), func(h *host) bool { return h == leader })
			d.net.Cut(leader.name, followers[trial%2].name)
			d.write([]*host{leader}, 1, 0)
			d.expectFailover(leader)
		}
	})
}

// Other regions reach all nodes of a region through one of them, and move on to the next in turn.
func TestTunnelNodeLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := start(t, options{nodes: 3, partitions: 6})
		for _, h := range d.hosts[:3] {
			d.write(d.replicas, 24, 0)
			d.expectFailover(h)
		}
	})
}
