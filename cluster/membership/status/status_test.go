package status

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

type reports map[cluster.NodeID]Node

func (r reports) CallWait(_ context.Context, to cluster.NodeID, _ transport.Lane, _ transport.Method, _ cluster.GroupID, _ []byte) ([]byte, error) {
	if report, ok := r[to]; ok {
		return json.Marshal(report)
	}
	return nil, errors.New("unreachable")
}

func TestCollectGroups(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) { x.PutPartition(&catalog.Partition{Group: 5}) })
		r := reports{"a": {ID: "a", Reachable: true, Catalog: c.State().Revision, Peers: []Peer{{Group: 5, Leads: true}, {Group: 6, Leads: true, Changing: true}, {Group: 7}}}}
		col := New(Options{Catalog: c, Transport: r})
		if s := col.CollectGroups(t.Context(), c.State()); s.Stale || !s.Settled[5] || !s.Changing[6] || s.HasLeader(7) {
			t.Errorf("survey = %+v", s)
		}
		clustertest.Update(t, c, func(x *catalog.Txn) { x.PutNode(&catalog.Node{ID: "d"}) })
		if s := col.CollectGroups(t.Context(), c.State()); s.Stale || !s.Settled[5] {
			t.Errorf("survey after an unrelated change = %+v", s)
		}
		clustertest.Update(t, c, func(x *catalog.Txn) { x.PutPartition(&catalog.Partition{Group: 5}) })
		if s := col.CollectGroups(t.Context(), c.State()); s.Settled[5] || !s.Changing[5] {
			t.Errorf("survey of a leader that has not seen its group's record = %+v", s)
		}
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutDeparture(&catalog.Departure{Node: "c", Store: "disk-c", Why: catalog.Replaced})
		})
		if s := col.CollectGroups(t.Context(), c.State()); !s.Stale {
			t.Errorf("survey of a node that has not seen a disk replacement = %+v", s)
		}
	})
}

func TestDrainIsNotOverWhileALeaderlessGroupMayNeedTheNode(t *testing.T) {
	follower := Peer{Group: 5, Applied: 9}
	for name, test := range map[string]struct {
		a, b, d []Peer // d is drained, and silent if nil
		want    int
	}{
		"it leads and does not answer": {a: []Peer{{Group: 5, Applied: 9, Leader: "d"}}, b: []Peer{follower}, want: 1},
		"its successor is empty":       {a: []Peer{follower}, b: []Peer{{Group: 5}}, want: 1},
		"its successor does not exist": {a: []Peer{follower}, want: 1},
		"it has its peer":              {a: []Peer{follower}, b: []Peer{follower}, d: []Peer{follower}, want: 1},
		"it has no peer":               {a: []Peer{follower}, d: []Peer{}},
		"an unrelated election":        {a: []Peer{follower}, b: []Peer{follower}},
	} {
		s := &catalog.State{Groups: map[cluster.GroupID]*catalog.Partition{5: {Group: 5, Peers: []cluster.PeerID{{Node: "a"}, {Node: "b"}, {Node: "c"}}}}}
		snapshot := newGroupSnapshot(s, []Node{
			{ID: "a", Reachable: true, Peers: test.a}, {ID: "b", Reachable: true, Peers: test.b}, {ID: "c"}, {ID: "d", Reachable: test.d != nil, Peers: test.d},
		})
		if got := remainingPeers(s, snapshot, "d"); got != test.want {
			t.Errorf("%s: %d peers remain, want %d", name, got, test.want)
		}
	}
}

func TestSizeCache(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		r := reports{"a": {Peers: []Peer{{Group: 5, Items: 1}}}, "b": {Peers: []Peer{{Group: 5, Items: 2, Leads: true}}}}
		sz := NewSizes(SizesOptions{Status: New(Options{Catalog: c, Transport: r})})
		if got := sz.remote(t.Context())[5].items; got != 2 {
			t.Errorf("items at the leader = %d, want 2", got)
		}
		delete(r, "b")
		if got := sz.remote(t.Context())[5].items; got != 2 {
			t.Errorf("cached items = %d, want 2", got)
		}
		time.Sleep(sizeTTL)
		if got := sz.remote(t.Context())[5].items; got != 1 {
			t.Errorf("refreshed items = %d, want 1", got)
		}
		clear(r)
		time.Sleep(sizeTTL)
		if got := sz.remote(t.Context())[5].items; got != 1 {
			t.Errorf("items while all nodes are down = %d, want 1", got)
		}
	})
}

type noPeers struct{ Host }

func (noPeers) Group(cluster.GroupID) (*group.Group, bool) { return nil, false }

func TestSizeIsUnchangedByASplit(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		whole := []Peer{{Group: 5, Items: 7}}
		split := []Peer{{Group: 5, Children: []cluster.GroupID{6, 7}}, {Group: 6, Items: 3}, {Group: 7, Items: 4}}
		before := &catalog.Table{Partitions: []*catalog.Partition{{Group: 5}}}
		after := &catalog.Table{Partitions: []*catalog.Partition{{Group: 6}, {Group: 7}}, Retired: before.Partitions}
		r := reports{}
		sz := NewSizes(SizesOptions{Host: noPeers{}, Status: New(Options{Catalog: c, Transport: r})})
		for i, step := range []struct {
			peers []Peer
			table *catalog.Table
		}{{whole, before}, {split, after}, {split, before}} {
			r["a"] = Node{Peers: step.peers}
			if items, _ := sz.Of(t.Context(), step.table, 0); items != 7 {
				t.Errorf("step %d: %d items, want 7", i, items)
			}
			time.Sleep(minRefresh)
		}
	})
}
