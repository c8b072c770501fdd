package transport_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

// of makes a node claim a region in its handshake, and admit only nodes of that region.
func of(region string) func(*transport.Options) {
	return func(o *transport.Options) {
		o.Greeting = func() transport.Handshake {
			return transport.Handshake{RegionID: region, ClusterVersion: 1, Address: string(o.Self) + ":7000"}
		}
		o.Admit = func(g transport.Handshake) error {
			if g.RegionID != region {
				return errors.New(string(g.Node) + " is of region " + g.RegionID)
			}
			return nil
		}
	}
}

// admitAll is for the side whose admission check is not under test.
func admitAll(o *transport.Options) { o.Admit = func(transport.Handshake) error { return nil } }

// TestForeignNodesAreRefused checks both sides of a connection, for messages and for snapshots.
func TestForeignNodesAreRefused(t *testing.T) {
	for name, blind := range map[string]cluster.NodeID{"by the node that is called": "a", "by the node that calls": "b"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				defer c.stop()
				served := false
				serve := func(tr *transport.Transport) {
					tr.Handle(echo, func(_ cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
						served = true
						reply(body, nil)
					})
					tr.HandleSnapshot(func(context.Context, cluster.NodeID, []byte, func() ([]byte, error)) ([]byte, error) {
						served = true
						return nil, nil
					})
				}
				for id, region := range map[cluster.NodeID]string{"a": "one", "b": "two"} {
					c.options = func(o *transport.Options) {
						of(region)(o)
						if id == blind {
							admitAll(o)
						}
					}
					c.add(id, serve)
				}
				err := c.nodes["a"].echo(background, "b", "x")
				wantKind(t, "a message", err, storage.Unavailable)
				if err != nil && !strings.Contains(err.Error(), "is of region") {
					t.Errorf("the refusal does not say why: %v", err)
				}
				var sent atomic.Int32
				_, err = c.nodes["a"].SendSnapshot(background, "b", nil, parts(1, 10, &sent, nil))
				wantKind(t, "a snapshot", err, storage.Unavailable)
				if served {
					t.Error("a foreign node was served")
				}
			})
		})
	}
}

// TestRefusal checks that a node that must not keep running is told why.
func TestRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		defer c.stop()
		heard := make(chan error, 10)
		c.options = func(o *transport.Options) { o.Refused = func(err error) { heard <- err } }
		a := c.add("a", nil)
		c.options = func(o *transport.Options) {
			o.Admit = func(transport.Handshake) error { return storage.Validationf("its disk is another one") }
		}
		c.add("b", handleEcho)
		wantKind(t, "a message", a.echo(background, "b", "x"), storage.Unavailable)
		if err := <-heard; !strings.Contains(err.Error(), "another one") {
			t.Errorf("the node hears %v", err)
		}
	})
}

// TestOneProcessForEachNode checks that a second process with the same node ID is refused while the first one runs.
func TestOneProcessForEachNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		defer c.stop()
		c.options = of("one")
		b, first := c.add("b", handleEcho), c.add("a", handleEcho)
		if err := first.echo(background, "b", "x"); err != nil {
			t.Fatal(err)
		}
		l, err := c.net.Listen("elsewhere:7000")
		if err != nil {
			t.Fatal(err)
		}
		var refusal error
		o := transport.Options{
			Self: "a", Dial: c.net.Dialer("elsewhere"), Resolve: func(cluster.NodeID) (string, bool) { return "b:7000", true },
			Refused: func(err error) { refusal = err },
		}
		of("one")(&o)
		second := serve(l, o, nil)
		defer second.stop()
		wantKind(t, "a message of the second process", second.echo(background, "b", "x"), storage.Unavailable)
		if refusal == nil || !strings.Contains(refusal.Error(), "in use at a:7000") {
			t.Errorf("the second process hears %v", refusal)
		}
		if err := first.echo(background, "b", "x"); err != nil {
			t.Errorf("the first process: %v", err)
		}
		if err := b.echo(background, "a", "x"); err != nil {
			t.Errorf("to the first process: %v", err)
		}
		// The first process stops, as when a node is moved to another machine.
		first.stop()
		delete(c.nodes, "a")
		time.Sleep(5 * time.Second)
		if err := second.echo(background, "b", "x"); err != nil {
			t.Errorf("after the end of the first process: %v", err)
		}
	})
}

func TestNodeWithoutAHandshakeIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		defer c.stop()
		current := c.add("a", handleEcho)
		c.server = grpc.UnaryInterceptor(func(context.Context, any, *grpc.UnaryServerInfo, grpc.UnaryHandler) (any, error) {
			return nil, status.Error(codes.Unimplemented, "there is no such call")
		})
		c.add("b", handleEcho)
		wantKind(t, "a call", current.echo(background, "b", "x"), storage.Unavailable)
	})
}
