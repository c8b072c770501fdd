package reconcile

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
)

type fakeHost struct {
	Host
	created map[cluster.GroupID]string
}

func (fakeHost) Group(cluster.GroupID) (*group.Group, bool) { return nil, false }
func (h fakeHost) Create(b host.Birth) error                { h.created[b.Group] = "initial"; return nil }

func (h fakeHost) CreateEmpty(id cluster.GroupID, _ cluster.PeerID) error {
	h.created[id] = "empty"
	return nil
}

func TestCreatePeers(t *testing.T) {
	type peers = []cluster.PeerID
	a, b := cluster.PeerID{Node: "a", Replica: 1}, cluster.PeerID{Node: "b", Replica: 2}
	s := &catalog.State{Groups: map[cluster.GroupID]*catalog.Partition{
		2: {Group: 2, Birth: peers{a, b}, Peers: peers{a, b}},
		3: {Group: 3, Birth: peers{b, a}, Peers: peers{b, a}},
		4: {Group: 4, Birth: peers{a, b}, Peers: peers{{Node: "a", Replica: 3}, b}},
		5: {Group: 5, Birth: peers{a, b}, Peers: peers{b}},
	}}
	h, unelected := fakeHost{created: map[cluster.GroupID]string{}}, map[cluster.GroupID]*catalog.Partition{}
	New(Options{ID: "a", Host: h}).createPeers(t.Context(), s.Groups, unelected)
	if want := (map[cluster.GroupID]string{2: "initial", 3: "initial", 4: "empty"}); !maps.Equal(h.created, want) {
		t.Errorf("created %v, want %v", h.created, want)
	}
	if len(unelected) != 1 || unelected[2] == nil {
		t.Errorf("campaigns in %v, want only group 2", unelected)
	}
}

type diverged struct{ Repairer }

func (diverged) RestoreLostWrites() bool { return false }

func TestDivergedCatalogIsNotApplied(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		h := fakeHost{created: map[cluster.GroupID]string{}}
		New(Options{ID: "a", Catalog: c, Host: h, Repairer: diverged{}}).Run(ctx)
		if got := len(h.created); got != 0 {
			t.Errorf("created peers = %d, want 0", got)
		}
	})
}

type stalledCatalog struct{ Catalog }

func (stalledCatalog) Holds(ctx context.Context, _ cluster.GroupID, _ cluster.PeerID) (bool, error) {
	<-ctx.Done()
	return false, ctx.Err()
}

func TestStalledCatalogDelaysARoundOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rec, began := New(Options{Catalog: stalledCatalog{}, Logger: slog.New(slog.DiscardHandler)}), time.Now()
		rec.destroyPeers(t.Context(), &catalog.State{Revision: 1}, []*group.Group{{}, {}, {}})
		if took := time.Since(began); took != confirmTimeout {
			t.Errorf("the round took %v, want %v", took, confirmTimeout)
		}
	})
}

func TestRemovableMembers(t *testing.T) {
	zones := placement.Zones{"a1": "a", "a2": "a", "b1": "b", "b2": "b", "c1": "c"}
	for _, tt := range []struct {
		name                          string
		voters, nonvoters, keep, want string
		zones                         placement.Zones
	}{
		{"two moves", "a1 b1 c1 a2", "b2", "a2 b2 c1", "a1", zones},
		{"no constraint", "a1 b1 c1 a2", "b2", "a2 b2 c1", "a1 b1", nil},
		{"a lost target", "a1 b1 c1 a2", "", "b1 c1", "a1 a2", zones},
		{"a nonvoter", "a1 b1 c1", "a2", "a1 b1 c1", "a2", zones},
		{"a redirected move", "a1 b1 c1 a2", "b2", "a2 b1 c1", "a1", zones},
		{"no safe choice", "a1 b1 c1 a2", "", "a1 a2 c1", "b1", zones},
	} {
		var members []group.Member
		for _, peer := range peersOn(tt.voters) {
			members = append(members, group.Member{Peer: peer, Voter: true})
		}
		for _, peer := range peersOn(tt.nonvoters) {
			members = append(members, group.Member{Peer: peer})
		}
		var got []cluster.PeerID
		for _, m := range removable(members, peersOn(tt.keep), tt.zones) {
			got = append(got, m.Peer)
		}
		if !slices.Equal(got, peersOn(tt.want)) {
			t.Errorf("%s: removable = %v, want %s", tt.name, got, tt.want)
		}
	}
}

func TestNewPeerReplacesTheVoterInItsZone(t *testing.T) {
	nodes := map[cluster.NodeID]*catalog.Node{"a1": {Zone: "a"}, "b1": {Zone: "b"}, "b2": {Zone: "b"}, "d1": {Zone: "d"}}
	var current group.Configuration
	for _, peer := range peersOn("a1 gone b1") {
		current.Members = append(current.Members, group.Member{Peer: peer, Voter: true})
	}
	for _, tt := range []struct{ peer, keep, want cluster.NodeID }{
		{"b2", "b2", "b1"},
		{"b2", "a1 b1 b2", "gone"},
		{"d1", "gone d1", "a1"},
		{"d1", "a1 gone b1 d1", ""},
	} {
		got, ok := replacedBy(cluster.PeerID{Node: tt.peer}, current, peersOn(string(tt.keep)), nodes)
		if got.Node != tt.want || ok != (tt.want != "") {
			t.Errorf("towards %q, %s replaces %q (%v), want %q", tt.keep, tt.peer, got.Node, ok, tt.want)
		}
	}
}

func peersOn(nodes string) []cluster.PeerID {
	var peers []cluster.PeerID
	for node := range strings.FieldsSeq(nodes) {
		peers = append(peers, cluster.PeerID{Node: cluster.NodeID(node)})
	}
	return peers
}
