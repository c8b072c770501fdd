package integration

import (
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

const (
	balancer = "/readyz?strong=ignore"
	restart  = "/readyz?strong=ignore&check=restart"
	pod      = "/readyz?strong=startup&check=kubernetes"
)

func probe(d *processtest.Deployment, node, path string) (passes bool, body string) {
	resp := must.Get(d.HTTP.Get(d.At(node).OperationsURL + path))
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK, string(must.Get(io.ReadAll(resp.Body)))
}

// expectProbe checks the nodes now, and throughout the next seconds.
func expectProbe(t *testing.T, d *processtest.Deployment, path string, want bool, seconds int, nodes ...string) {
	t.Helper()
	for i := range 2*seconds + 1 {
		if i > 0 {
			time.Sleep(time.Second / 2)
		}
		for _, node := range nodes {
			if passes, body := probe(d, node, path); passes != want {
				t.Fatalf("%s at %s after %d s: %s", path, node, i/2, body)
			}
		}
	}
}

func awaitReady(d *processtest.Deployment) {
	for _, node := range d.NodesOf("eu") {
		d.Await(node+" to be ready", func() bool { passes, _ := probe(d, node, pod); return passes })
	}
	time.Sleep(3 * time.Second)
}

func cut(d *processtest.Deployment, node string, from ...string) {
	for _, other := range from {
		d.Net.Cut(node, other)
	}
}

func TestPowerCutAndRollingRestart(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true}, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu").CreateTable("orders")
		d.Stop(d.NodesOf("eu")...)
		d.Start("eu-1", "eu-2")
		time.Sleep(15 * time.Second)
		expectProbe(t, d, balancer, true, 2, "eu-1", "eu-2")
		expectProbe(t, d, pod, true, 0, "eu-1")
		expectProbe(t, d, pod, false, 0, "eu-2") // a rolling update would go on to restart eu-1
		for _, path := range []string{"/readyz", restart, "/readyz?strong=startup", "/readyz?strong=require&check=kubernetes"} {
			expectProbe(t, d, path, false, 0, "eu-1", "eu-2")
		}

		// Whichever check paces a rolling restart, it must wait for the missing node.
		d.Stop("eu-2")
		time.Sleep(15 * time.Second)
		d.Start("eu-2")
		expectProbe(t, d, balancer, false, 20, "eu-2")
		expectProbe(t, d, pod, false, 0, "eu-2")
		d.Start("eu-3")
		expectProbe(t, d, balancer, true, 10, "eu-1")
		awaitReady(d)

		d.At("eu-1").Retire()
		expectProbe(t, d, balancer, false, 0, "eu-1")
	})
}

func TestFaultsWithinARegion(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 5}, Partitions: 5}, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu").CreateTable("orders")
		awaitReady(d)
		all := d.NodesOf("eu")

		// With one link left, the node misses leaders wherever they move.
		for _, reachable := range []int{0, 1} {
			cut(d, all[0], all[1+reachable:]...)
			expectProbe(t, d, balancer, true, 10, all[1:]...)
			expectProbe(t, d, balancer, false, 0, all[0])
			d.Net.HealAll()
			awaitReady(d)
		}

		// A partition loses its quorum, which no choice of node can help.
		peers := d.At("eu").Node().Catalog().State().Groups[d.At("eu").Record("orders").Partitions[0].Group].Peers
		down := []string{string(peers[0].Node), string(peers[1].Node)}
		left := slices.DeleteFunc(slices.Clone(all), func(n string) bool { return slices.Contains(down, n) })
		d.Stop(down...)
		expectProbe(t, d, balancer, true, 20, left...)
		expectProbe(t, d, pod, true, 0, left[:2]...)
		// Unless a higher pod is down, the last one must hold back a rolling update.
		restartable, _ := probe(d, left[2], restart)
		expectProbe(t, d, pod, restartable || slices.Max(down) > left[2], 0, left[2])
		expectProbe(t, d, restart, false, 0, string(peers[2].Node))
	})
}

func TestBrokenLinkProtectsTheNodeBetweenItsEnds(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true}, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu").CreateTable("orders")
		awaitReady(d)
		verdict := func(node cluster.NodeID) hosted.Verdict {
			return must.Get(d.At("eu-1").Clusters().CheckStop(t.Context(), node)).Verdict
		}
		cut(d, "eu-2", "eu-3")
		expectProbe(t, d, pod, true, 30, "eu-1")
		expectProbe(t, d, balancer, true, 0, d.NodesOf("eu")...)
		expectProbe(t, d, pod, false, 5, "eu-2", "eu-3")
		if between, end := verdict("eu-1"), verdict("eu-2"); between != hosted.Unsafe || end != hosted.Safe {
			t.Errorf("stopping the node between the ends is %s, and stopping an end is %s", between, end)
		}

		d.Net.HealAll()
		awaitReady(d)
		if got := verdict("eu-1"); got != hosted.Safe {
			t.Errorf("after healing, stopping eu-1 is %s", got)
		}
		// A restart breaks no link.
		d.Stop("eu-3")
		expectProbe(t, d, pod, true, 20, "eu-1", "eu-2")
		d.Start("eu-3")
		expectProbe(t, d, pod, true, 20, "eu-1", "eu-2")
	})
}

func TestLostRouteToOtherRegions(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3, "us": 1, "ap": 1}}, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu").CreateTable("orders")
		awaitReady(d)
		cut(d, "eu-1", "us-1", "ap-1")
		expectProbe(t, d, balancer, true, 12, d.NodesOf("eu")...) // it needs no route yet
		d.Net.HealAll()
		time.Sleep(10 * time.Second)
		d.At("eu").MakeStrong("orders", "us", "ap")
		time.Sleep(10 * time.Second)

		// Two nodes lose their route, among them the voter, so that leaders cannot move within reach.
		var voter string
		for _, name := range d.NodesOf("eu") {
			if len(d.At(name).Clusters()[1].Node().Host().Groups()) > 0 {
				voter = name
			}
		}
		others := slices.DeleteFunc(slices.Clone(d.NodesOf("eu")), func(n string) bool { return n == voter })
		cut(d, voter, "us-1", "ap-1")
		cut(d, others[0], "us-1", "ap-1")
		expectProbe(t, d, balancer, true, 12, others[1], "us-1", "ap-1")
		expectProbe(t, d, balancer, false, 5, voter, others[0])
		must.Succeed(t, d.At(voter).Serving(false))

		cut(d, others[1], "us-1", "ap-1")
		expectProbe(t, d, balancer, true, 10, others[1])
		expectProbe(t, d, balancer, true, 5, d.NodesOf("eu")...)
	})
}
