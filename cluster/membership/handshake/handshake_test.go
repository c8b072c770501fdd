package handshake

import (
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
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
			x.PutRegion(&catalog.Region{ID: "one", Former: []string{"zero"}, Level: command.NewestVersion})
		})
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutDeparture(&catalog.Departure{Store: "gone", Why: catalog.Removed, Done: true})
		})
		for want, change := range map[string]func(*transport.Handshake){
			"":                  func(*transport.Handshake) {},
			"another region":    func(g *transport.Handshake) { g.RegionID = "two" },
			"recovered without": func(g *transport.Handshake) { g.RegionID = "zero" },
			"the same name":     func(g *transport.Handshake) { g.Cluster = "test" },
			"was removed":       func(g *transport.Handshake) { g.Store = "gone" },
			"up to version 12":  func(g *transport.Handshake) { g.ClusterVersion = 12 },
		} {
			g := transport.Handshake{Node: "b", Cluster: "prod", Region: "eu", RegionID: "one", Store: "disk-b", Boot: 1, ClusterVersion: uint8(command.NewestVersion)}
			change(&g)
			clustertest.WantError(t, newGate(t, c).Admit(g), want)
		}
	})
}

func TestAdmitComparesAccounts(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		const id = "111122223333"
		for _, tt := range []struct {
			here, remote, joined string
			clusterVersion       uint8
			want                 string
		}{
			{here: id, remote: id, joined: "one", clusterVersion: 12},
			{joined: "one", clusterVersion: 11},
			{here: id, joined: "one", clusterVersion: 11, want: "node b has 000000000000: restart it"},
			{remote: id, joined: "one", clusterVersion: 12, want: "restart it with --account-id 000000000000"},
			{here: id, clusterVersion: 11, want: "need the same --account-id"},
		} {
			gate := newGate(t, c)
			clustertest.Must(t, gate.opts.Identity.Update(func(f *datadir.Record) { f.Account, f.RegionID = tt.here, tt.joined }))
			err := gate.checkAccount(transport.Handshake{Node: "b", Account: tt.remote, ClusterVersion: tt.clusterVersion})
			clustertest.WantError(t, err, tt.want)
			if final := storage.KindOf(err) == storage.Validation; err != nil && final != (tt.joined != "") {
				t.Errorf("%+v: only a member of the region may stop another node", tt)
			}
		}
	})
}

func TestOnlyAStoppedNodeIsReplaced(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		gate := newGate(t, c)
		go gate.opts.Replacer.Run(t.Context(), nil, nil)
		clustertest.WantError(t, gate.AdmitGossip(gossip.Meta{NodeID: "c", Store: "new-c"}), "has a new disk")
		clustertest.WantError(t, gate.AdmitGossip(gossip.Meta{NodeID: "b", Store: "new-b"}), "recently up")
		time.Sleep(failureDetectionTime + time.Second)
		clustertest.WantError(t, gate.AdmitGossip(gossip.Meta{NodeID: "b", Store: "new-b"}), "an id of its own")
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
		clustertest.WantError(t, gate.AdmitGossip(gossip.Meta{NodeID: "d", Cluster: "prod", RegionID: "two"}), "another region")
		clustertest.WantError(t, gate.CheckSplitBrain(c.State()), "split brain")
		time.Sleep(duplicateTTL + time.Second)
		clustertest.Must(t, gate.CheckSplitBrain(c.State()))
	})
}

func TestSingleNodeYieldsToALargerDuplicate(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		gate := newGate(t, c)
		gate.opts.Expect = 1
		for i, want := range []string{"", "split brain"} {
			peers := []cluster.PeerID{{Node: "d"}, {Node: "a"}}[:i+1]
			clustertest.WantError(t, gate.AdmitGossip(gossip.Meta{NodeID: "d", Cluster: "prod", RegionID: "two", Catalog: peers}), "another region")
			clustertest.WantError(t, gate.CheckSplitBrain(&catalog.State{Nodes: map[cluster.NodeID]*catalog.Node{"a": {}}}), want)
		}
		clustertest.Must(t, gate.CheckSplitBrain(&catalog.State{Nodes: map[cluster.NodeID]*catalog.Node{"a": {}, "b": {}}}))
	})
}

func TestTwoRecoveredDisksAreASplitBrain(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutRegion(&catalog.Region{ID: "one", Former: []string{"zero"}, LeftStores: []string{"left"}})
		})
		for id, want := range map[string]string{"zero": "", "two": "split brain"} {
			gate := newGate(t, c)
			clustertest.WantError(t, gate.AdmitGossip(gossip.Meta{NodeID: "d", Cluster: "prod", RegionID: id, Store: "left"}), "recovered without")
			clustertest.WantError(t, gate.CheckSplitBrain(c.State()), want)
		}
	})
}

type fakePeer struct{ applied, latest []group.Member }

func (p fakePeer) Members() ([]group.Member, error) { return p.latest, nil }
func (p fakePeer) Configuration() (group.Configuration, error) {
	return group.Configuration{Members: p.applied}, nil
}

func TestReplacementInTheLog(t *testing.T) {
	voter := func(node cluster.NodeID, replica uint64) group.Member {
		return group.Member{Peer: cluster.PeerID{Node: node, Replica: replica}, Voter: true}
	}
	applied := []group.Member{voter("a", 1), voter("b", 2), voter("c", 3)}
	announced := []cluster.PeerID{{Node: "a", Replica: 1}}
	joined := gossip.Meta{NodeID: "c", Store: "new-c", Catalog: announced}
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		for name, tt := range map[string]struct {
			gossip  gossip.Meta
			added   []group.Member
			refusal string
		}{
			"the disk has joined":     {joined, []group.Member{voter("c", 4)}, ""},
			"the disk is empty":       {gossip.Meta{NodeID: "c", Store: "new-c"}, []group.Member{voter("c", 4)}, "has a new disk"},
			"another disk has joined": {gossip.Meta{NodeID: "c", Store: "disk-c", Catalog: announced}, []group.Member{voter("c", 4)}, "has a new disk"},
			"the log has no change":   {joined, nil, "has a new disk"},
			"another node was added":  {joined, []group.Member{voter("d", 4)}, "has a new disk"},
		} {
			gate := newGate(t, c)
			gate.opts.Replacer.opts.CatalogPeer = func() (CatalogPeer, bool) {
				return fakePeer{applied, slices.Concat(applied, tt.added)}, true
			}
			_ = gate.AdmitGossip(tt.gossip)
			t.Log(name)
			hello := transport.Handshake{Node: "c", Cluster: "prod", Region: "eu", RegionID: "one", Store: "new-c", Boot: 1, ClusterVersion: uint8(command.NewestVersion)}
			clustertest.WantError(t, gate.Admit(hello), tt.refusal)
		}
	})
}
