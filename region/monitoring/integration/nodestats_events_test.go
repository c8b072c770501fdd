package integration

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/monitoring/events"
	"github.com/roundtabledb/roundtable/replication"
)

func awaitEvent(t *testing.T, d *processtest.Deployment, node string, kind cluster.EventKind, table, text string) {
	t.Helper()
	d.Await("the event "+text, func() bool {
		return slices.ContainsFunc(getJSON[events.Response](t, d, node, "/events").Events, func(e events.Event) bool {
			return e.Kind == kind && e.Table == table && e.Node != "" && strings.Contains(e.Message, text)
		})
	})
}

func TestSplitMoveAndRepairEvents(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 4}, Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu-1")
		n.CreateTable("orders")
		n.Split("orders")
		for _, name := range d.NodesOf("eu") {
			awaitEvent(t, d, name, cluster.SplitEvent, "orders", "was split into")
		}

		nodes := n.Record("orders").Partitions[0].Nodes()
		nodes = slices.DeleteFunc(nodes, func(id cluster.NodeID) bool { return id == "eu-1" })
		d.Wipe(string(nodes[0]))
		d.Start(string(nodes[0]))
		awaitEvent(t, d, n.Name, cluster.RepairEvent, "", "Node "+string(nodes[0])+" has a new or damaged disk")
		awaitEvent(t, d, n.Name, cluster.MoveEvent, "orders", "is being copied to node")
		awaitEvent(t, d, n.Name, cluster.MoveEvent, "orders", "has moved")
	})
}

func TestLinkEvents(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu-1")
		count := func(text string) int { return strings.Count(string(get(t, d, n.Name, "/events")), text) }
		lost, regained := count("us cannot be reached"), count("us can be reached again")
		d.Net.Cut("eu-1", "us-1")
		time.Sleep(2 * time.Minute)
		d.Net.HealAll()
		d.Await("the link", func() bool { return count("us can be reached again") == regained+1 })
		if got := count("us cannot be reached") - lost; got != 1 {
			t.Errorf("one outage made %d events", got)
		}

		addresses := n.Replicator().Addresses("us")
		if err := n.Replicator().UnlinkRegion(t.Context(), "us", replication.UnlinkOptions{InRemotes: true}); err != nil {
			t.Fatal(err)
		}
		awaitEvent(t, d, n.Name, cluster.LinkEvent, "", "Region us is unlinked.")
		if err := n.Replicator().LinkRegion(t.Context(), "us", replication.LinkChange{Addresses: addresses}); err != nil {
			t.Fatal(err)
		}
		awaitEvent(t, d, n.Name, cluster.LinkEvent, "", "Region us is linked at "+addresses[0])
	})
}

func TestBurstDisplacesOnlyItsOwnClass(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: regionOfThree}, func(t *testing.T, d *processtest.Deployment) {
		emit := d.At("eu-2").Node().Events().Emit
		emit(cluster.Event{Kind: cluster.SplitEvent}, "A split.")
		emit(cluster.Event{Kind: cluster.ElectionEvent}, "A failover.")
		for i := range 900 {
			time.Sleep(time.Millisecond)
			d.At(d.NodesOf("eu")[i%3]).Node().Events().Emit(cluster.Event{Kind: cluster.ElectionEvent, Routine: true}, "Transfer %d.", i)
		}
		got := getJSON[events.Response](t, d, "eu-1", "/events").Events
		if len(got) != 102 || got[0].Message != "Transfer 899." || got[0].Node != "eu-3" || got[99].Message != "Transfer 800." ||
			got[100].Message != "A failover." || got[101].Message != "A split." {
			t.Errorf("got %d events: %+v", len(got), got)
		}
	})
}

func TestNodeStatsRoutesAreForOperators(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		for _, path := range []string{"/events", "/nodes/metrics", "/slow-requests"} {
			response, err := d.HTTP.Get(d.At("eu-1").OperationsURL + path) // unsigned, and not to localhost
			if err != nil {
				t.Fatal(err)
			}
			if response.Body.Close(); response.StatusCode != http.StatusForbidden {
				t.Errorf("GET %s: %s", path, response.Status)
			}
		}
	})
}
