package link

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
)

// meteredNode is a receiving node that meters its connections, as a real one does.
type meteredNode struct {
	*far
	*bufconn.Listener
	isolated, dropsLarge, slow atomic.Bool
}

func (n *meteredNode) Accept() (net.Conn, error) {
	conn, err := n.Listener.Accept()
	return new(transport.Meter).Wrap(conn), err
}

// faultyPath is the sender's end of a connection.
type faultyPath struct {
	net.Conn
	node    *meteredNode
	stalled bool
}

func (c *faultyPath) Write(b []byte) (written int, err error) {
	if c.stalled = c.stalled || c.node.dropsLarge.Load() && len(b) > 1400; c.stalled {
		return len(b), nil
	}
	for ; c.node.slow.Load() && len(b)-written > 1000; written += 1000 {
		time.Sleep(400 * time.Millisecond)
		if _, err := c.Conn.Write(b[written:][:1000]); err != nil {
			return written, err
		}
	}
	n, err := c.Conn.Write(b[written:])
	return written + n, err
}

// meteredNodes runs a test with a link to the nodes "0", "1" and "2". The address "any" leads to each in turn.
func meteredNodes(t *testing.T, addresses []string, f func(*testing.T, *Link, []*meteredNode)) {
	synctest.Test(t, func(t *testing.T) {
		var nodes []*meteredNode
		for _, name := range nodeAddresses {
			n := &meteredNode{far: &far{grpc: grpc.NewServer(GRPCServerOptions()...)}, Listener: bufconn.Listen(1 << 20)}
			self := there
			self.Node = name
			var err error
			if n.server, err = NewServer(ServerOptions{Self: self, Handler: n.far, Known: func(string) bool { return true }, Isolated: n.isolated.Load}); err != nil {
				t.Fatal(err)
			}
			n.server.Register(n.grpc)
			n.serving.Go(func() { _ = n.grpc.Serve(n) })
			defer n.close()
			nodes = append(nodes, n)
		}
		var dials atomic.Int64
		l, err := Open(Options{Self: here, Remote: "birch", Addresses: addresses, Dial: func(ctx context.Context, address string) (net.Conn, error) {
			n := nodes[(dials.Add(1)-1)%3]
			if address != "any" {
				n = nodes[address[0]-'0']
			}
			conn, err := n.DialContext(ctx)
			return &faultyPath{Conn: conn, node: n}, err
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		synctest.Wait()
		f(t, l, nodes)
	})
}

var nodeAddresses = []string{"0", "1", "2"}

func sendIncompressible(l *Link) chan answer {
	s := Shipment{Table: "t", Saw: make([]byte, 20000)}
	s.Add(State{})
	replies := make(chan answer, 1)
	l.Ship(&s, func(v Verdict, err error) { replies <- answer{v, err} })
	return replies
}

func TestPathThatDropsLargePackets(t *testing.T) {
	meteredNodes(t, nodeAddresses, func(t *testing.T, l *Link, nodes []*meteredNode) {
		for _, n := range nodes {
			n.dropsLarge.Store(true)
		}
		sendBatch(l, "t", 0, flow.Live, 10) // requests heartbeats
		synctest.Wait()
		sendIncompressible(l)
		time.Sleep(4 * time.Second)
		for range 60 {
			if time.Sleep(time.Second); l.Responsive() {
				t.Fatal("the link counts as responsive")
			}
		}
		if err := l.Err(); err == nil || !strings.Contains(err.Error(), "MTU") {
			t.Errorf("the link is down because: %v", err)
		}
		nodes[1].dropsLarge.Store(false)
		time.Sleep(handshakeTimeout + maxBackoff)
		if got := <-sendIncompressible(l); !got.verdict.Done || !l.Responsive() {
			t.Errorf("with one good path: %+v", got)
		}
	})
}

func TestSlowPathAndSlowMergeKeepTheConnection(t *testing.T) {
	meteredNodes(t, nodeAddresses, func(t *testing.T, l *Link, nodes []*meteredNode) {
		for _, n := range nodes {
			n.slow.Store(true)
			n.receive = func(context.Context, *Shipment) Verdict { time.Sleep(8 * time.Second); return Verdict{Done: true} }
		}
		replies := sendIncompressible(l)
		for len(replies) == 0 {
			if time.Sleep(700 * time.Millisecond); !l.Responsive() {
				t.Error("the link counts as unresponsive")
			}
		}
		if got := <-replies; !got.verdict.Done {
			t.Errorf("got %+v", got)
		}
	})
}

func TestRefusedBatchGoesToAnotherNode(t *testing.T) {
	for _, p := range []flow.Priority{flow.Live, flow.Backfill} {
		meteredNodes(t, nodeAddresses, func(t *testing.T, l *Link, nodes []*meteredNode) {
			for _, n := range nodes[:2] {
				n.receive = func(context.Context, *Shipment) Verdict { return Verdict{Reason: "no leader"} }
			}
			for source := range uint64(10) {
				for try := range 5 {
					if got := <-sendBatch(l, "t", source, p, 10); try >= 2 && !got.verdict.Done {
						t.Errorf("priority %d, source %d, try %d: %+v", p, source, try, got)
					}
				}
			}
		})
	}
}

func TestSenderLeavesIsolatedNodes(t *testing.T) {
	for _, addresses := range [][]string{nodeAddresses, {"any"}} {
		meteredNodes(t, addresses, func(t *testing.T, l *Link, nodes []*meteredNode) {
			for _, n := range nodes[:2] {
				n.isolated.Store(true)
				n.receive = func(ctx context.Context, _ *Shipment) Verdict { <-ctx.Done(); return Verdict{} }
			}
			if took := deliverAll(l, flow.Live); took > 3*time.Second {
				t.Errorf("%v: delivery took %v", addresses, took)
			}
			time.Sleep(time.Minute)
			if address, ok := l.AddressOf("0"); ok != (len(addresses) > 1) || ok && address != "0" {
				t.Errorf("%v: the address of an isolated node is %q, %v", addresses, address, ok)
			}
			nodes[2].isolated.Store(true)
			for range 60 {
				if time.Sleep(time.Second); !l.Up() {
					t.Fatalf("%v: the last connection was closed", addresses)
				}
			}
		})
	}
}
