package handshake

import (
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/internal/clustertest"
	"github.com/roundtabledb/roundtable/cluster/member"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/command"
)

type fakeDiscovery struct{ Discovery }

func (fakeDiscovery) RegionID() string             { return "one" }
func (fakeDiscovery) Running(n *catalog.Node) bool { return n.ID != "c" }

func newGate(t *testing.T, c *catalog.Catalog) *Gate {
	return NewGate(GateOptions{
		ID: "a", Region: "eu", Cluster: "prod", Expect: 5, Identity: clustertest.Identity(t), Catalog: c, Discovery: fakeDiscovery{},
		Replacer: NewDiskReplacer(DiskReplacerOptions{Catalog: c, Discovery: fakeDiscovery{}, Logger: clustertest.Logger}),
	})
}

func TestAdmit(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutRegion(&catalog.Region{ID: "one", Former: []string{"zero"}, Level: command.ThirdLevel})
		})
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutDeparture(&catalog.Departure{Store: "gone", Why: catalog.Removed, Done: true})
		})
		for want, change := range map[string]func(*transport.Greeting){
			"":                  func(*transport.Greeting) {},
			"another region":    func(g *transport.Greeting) { g.RegionID = "two" },
			"recovered without": func(g *transport.Greeting) { g.RegionID = "zero" },
			"the same name":     func(g *transport.Greeting) { g.Cluster = "test" },
			"was removed":       func(g *transport.Greeting) { g.Store = "gone" },
			"up to version 2":   func(g *transport.Greeting) { g.Level = 2 },
		} {
			g := transport.Greeting{Node: "b", Cluster: "prod", Region: "eu", RegionID: "one", Store: "disk-b", Boot: 1, Level: 3}
			change(&g)
			clustertest.WantError(t, newGate(t, c).Admit(g), want)
		}
	})
}

func TestOnlyAStoppedNodeIsReplaced(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		gate := newGate(t, c)
		go gate.opts.Replacer.Run(t.Context(), nil, nil)
		clustertest.WantError(t, gate.AdmitGossip(member.Meta{NodeID: "c", Store: "new-c"}), "has a new disk")
		clustertest.WantError(t, gate.AdmitGossip(member.Meta{NodeID: "b", Store: "new-b"}), "recently up")
		time.Sleep(failureDetectionTime + time.Second)
		clustertest.WantError(t, gate.AdmitGossip(member.Meta{NodeID: "b", Store: "new-b"}), "an id of its own")
		if got := len(c.State().Departures); got != 1 {
			t.Errorf("replacements = %d, want 1", got)
		}
		if got, want := c.State().Leaving("c").By, "new-c"; got != want {
			t.Errorf("new disk = %q, want %q", got, want)
		}
	})
}

func TestSplitBrainExpires(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		gate := newGate(t, c)
		clustertest.WantError(t, gate.AdmitGossip(member.Meta{NodeID: "d", Cluster: "prod", RegionID: "two"}), "another region")
		clustertest.WantError(t, gate.CheckSplitBrain(c.State()), "split brain")
		time.Sleep(duplicateTTL + time.Second)
		clustertest.Must(t, gate.CheckSplitBrain(c.State()))
	})
}
