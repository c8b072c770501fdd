package bootstrap

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

type fakeNetwork struct {
	Gossip
	nodes []gossip.Meta
	heard transport.Handshake
}

func (f *fakeNetwork) Nodes() []gossip.Meta                                     { return f.nodes }
func (f *fakeNetwork) Latest(cluster.NodeID) (gossip.Meta, bool)                { return f.nodes[0], true }
func (f *fakeNetwork) LastHandshake(cluster.NodeID) (transport.Handshake, bool) { return f.heard, true }

func TestResolvePrefersTheLatestStart(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutNode(&catalog.Node{ID: "b", Address: "catalog", Boot: 5})
		})
		for want, boots := range map[string][2]uint64{"catalog": {4, 4}, "gossip": {6, 5}, "handshake": {6, 6}} {
			f := &fakeNetwork{nodes: []gossip.Meta{{PeerAddr: "gossip", Boot: boots[0]}}, heard: transport.Handshake{Address: "handshake", Boot: boots[1]}}
			address, _ := NewDirectory(DirectoryOptions{Identity: clustertest.Identity(t), Catalog: c, Transport: f, Gossip: func() Gossip { return f }}).Resolve("b")
			if got := address; got != want {
				t.Errorf("address = %v, want %v", got, want)
			}
		}
	})
}

func TestNewNodeJoinsNeitherOfTwoRegions(t *testing.T) {
	peers := []cluster.PeerID{{Node: "b"}}
	f := &fakeNetwork{nodes: []gossip.Meta{{RegionID: "one", Catalog: peers}, {RegionID: "two", Catalog: peers}}}
	dir := NewDirectory(DirectoryOptions{Identity: clustertest.Identity(t), Gossip: func() Gossip { return f }, Logger: clustertest.Logger})
	if got := len(dir.announcedCatalog()); got != 0 {
		t.Errorf("peers with two regions = %d, want 0", got)
	}
	f.nodes = f.nodes[:1]
	if got := len(dir.announcedCatalog()); got != 1 {
		t.Errorf("peers with one region = %d, want 1", got)
	}
	if got, want := dir.RegionID(), "one"; got != want {
		t.Errorf("region id = %q, want %q", got, want)
	}
}

func TestMovedDiskIgnoresStoredAddresses(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.DeleteNode("c")
			x.PutNode(&catalog.Node{ID: "a", Address: "new"})
			x.PutNode(&catalog.Node{ID: "b", Address: "production"})
		})
		identity := clustertest.Identity(t)
		clustertest.Must(t, identity.Update(func(f *datadir.Record) { f.Addresses = map[cluster.NodeID]string{"a": "old", "b": "production"} }))
		for i, start := range []struct{ handshakeFrom, want string }{{}, {}, {"staging", "staging"}, {}, {"production", "production"}, {"", "production"}} {
			f := &fakeNetwork{heard: transport.Handshake{Address: start.handshakeFrom}}
			dir := NewDirectory(DirectoryOptions{ID: "a", Address: "new", Logger: clustertest.Logger, Identity: identity, Catalog: c, Transport: f, Gossip: func() Gossip { return nil }})
			clustertest.Must(t, dir.PublishCatalog(nil))
			if got, _ := dir.Resolve("b"); got != start.want {
				t.Errorf("start %d: address = %q, want %q", i, got, start.want)
			}
		}
	})
}
