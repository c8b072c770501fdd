package readiness

import (
	"context"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// lagging reports that b leads and that one node is behind.
type lagging struct {
	node   cluster.NodeID
	voters []cluster.PeerID
}

func (l lagging) Voters(cluster.GroupID) ([]cluster.PeerID, error) { return l.voters, nil }

func (l lagging) Region(context.Context) (all []status.Node) {
	for _, v := range l.voters {
		p := status.Peer{Group: cluster.CatalogGroup, Leads: v.Node == "b", Applied: 10}
		if v.Node == l.node {
			p.Applied = 3
		}
		all = append(all, status.Node{ID: v.Node, Peers: []status.Peer{p}})
	}
	return all
}

func TestCatchUpGivesUpOnlyOnOtherNodes(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		for _, tt := range []struct {
			node  cluster.NodeID
			after time.Duration
			want  string
		}{
			{"", time.Second, ""},
			{"c", remoteTimeout / 2, "node c lags 7"},
			{"c", 2 * remoteTimeout, ""},
			{"a", 2 * remoteTimeout, "node a lags 7"},
		} {
			mon := New(Options{Host: noPeers{}, ID: "a", Catalog: c, Status: lagging{tt.node, c.State().Groups[cluster.CatalogGroup].Peers}})
			ctx, cancel := context.WithTimeout(t.Context(), tt.after)
			mon.catchUp(ctx, remoteTimeout)
			cancel()
			clustertest.WantError(t, mon.lag, tt.want)
		}
	})
}

// electing has no leader for three seconds of every forty.
type electing struct {
	lagging
	start time.Time
}

func (e electing) Region(ctx context.Context) []status.Node {
	all := e.lagging.Region(ctx)
	if time.Since(e.start)%(40*time.Second) > 37*time.Second {
		for _, n := range all {
			n.Peers[0].Leads = false
		}
	}
	return all
}

func TestElectionsDoNotProlongTheWaitForOtherNodes(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		mon := New(Options{Host: noPeers{}, ID: "a", Catalog: c, Status: electing{lagging{"c", c.State().Groups[cluster.CatalogGroup].Peers}, time.Now()}})
		ctx, cancel := context.WithTimeout(t.Context(), remoteTimeout+time.Second)
		defer cancel()
		mon.catchUp(ctx, remoteTimeout)
		clustertest.Must(t, mon.lag)
	})
}

type noPeers struct{ Host }

func (noPeers) Group(cluster.GroupID) (*group.Group, bool) { return nil, false }
