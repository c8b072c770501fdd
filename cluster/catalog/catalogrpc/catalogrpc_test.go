package catalogrpc

import (
	"context"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

type noPeers struct{}

func (noPeers) Group(cluster.GroupID) (*group.Group, bool) { return nil, false }

// loopback calls a server directly.
type loopback struct{ server *Server }

func (l loopback) CallWait(_ context.Context, _ cluster.NodeID, _ transport.Lane, _ transport.Method, g cluster.GroupID, body []byte) (reply []byte, err error) {
	Method.Bind(l.server.Serve)("a", g, body, func(b []byte, e error) { reply, err = b, e })
	return reply, err
}

func TestWatchNode(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		server := NewServer(ServerOptions{Catalog: c, Host: noPeers{}, Go: func(f func(context.Context)) { f(t.Context()) }})
		client := NewClient(ClientOptions{Transport: loopback{server}})
		delta, err := client.WatchNode(t.Context(), "b", 0)
		clustertest.Must(t, err)
		s, err := delta.State()
		clustertest.Must(t, err)
		if got := len(s.Nodes); got != 3 {
			t.Errorf("nodes = %d, want 3", got)
		}
		clustertest.Must(t, c.Update(t.Context(), func(x *catalog.Txn) error {
			x.PutLink(&catalog.Link{Region: "us"})
			return nil
		}))
		delta, err = client.WatchNode(t.Context(), "b", s.Revision)
		clustertest.Must(t, err)
		if len(delta.Changed) != 2 || !delta.Partial || delta.Keys != nil {
			t.Errorf("the delta of one change is %+v", delta)
		}
		_, err = client.WatchNode(t.Context(), "b", c.State().Revision)
		clustertest.WantError(t, err, "not in contact with the leader")
	})
}
