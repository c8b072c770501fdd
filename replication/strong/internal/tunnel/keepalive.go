package tunnel

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
	pb "github.com/roundtabledb/roundtable/proto/union"
)

// gRPC's keepalive needs more than ten seconds to notice a silent connection, so tunnels have their own.
// It counts intervals instead of time, which keeps a pause of this process from closing a connection.
type keepalive struct {
	interval time.Duration
	// misses is the number of consecutive silent intervals that close a connection.
	misses int
}

var (
	// A connection through another node is replaced quickly, because its target may be well.
	indirect = keepalive{250 * time.Millisecond, 5}
	direct   = keepalive{time.Second, 3}
)

// route is the way to one node, or to any node of a region.
type route struct {
	to   Address
	conn *grpc.ClientConn
	// tunnels counts the open ones. failed says that the last attempt to open one has failed.
	tunnels atomic.Int64
	failed  atomic.Bool
	// calls counts the other calls in progress, and dials the attempts to connect.
	calls, dials atomic.Int64
}

func (rt *route) countCall(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	rt.calls.Add(1)
	defer rt.calls.Add(-1)
	return invoke(ctx, method, request, reply, conn, opts...)
}

// watchedConn ends its keepalive when it is closed.
type watchedConn struct {
	net.Conn
	stop context.CancelFunc
}

// Close implements net.Conn.
func (c watchedConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

// connect dials and secures a connection, and closes it when it stops being useful.
func (r *Pool) connect(ctx context.Context, rt *route, k keepalive, usable func() bool, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, AddressTimeout)
	defer cancel()
	meter := new(transport.Meter)
	conn, err := r.options.Peers.Connect(ctx, rt.to.Region, func(ctx context.Context) (net.Conn, error) {
		conn, err := dial(ctx)
		if err != nil {
			return nil, err
		}
		return meter.Wrap(conn), nil
	})
	if err != nil {
		return nil, err
	}
	rt.failed.Store(false)
	watching, stop := context.WithCancel(context.Background())
	c := watchedConn{conn, stop}
	if !r.run(func() {
		r.watch(watching, rt, k, usable, meter.Progress())
		_ = c.Close()
	}) {
		_ = c.Close()
		return nil, net.ErrClosed
	}
	return c, nil
}

// watch returns when a connection should be closed. Any data counts as a sign of life, because the
// response to a probe may be queued behind a snapshot.
func (r *Pool) watch(ctx context.Context, rt *route, k keepalive, usable, progress func() bool) {
	for misses, failures := 0, 0; misses < k.misses && failures < k.misses; {
		if !loop.Sleep(ctx, k.interval) || !usable() {
			return
		}
		// A node that cannot forward to the target still responds. The next connection tries another one.
		idle := rt.tunnels.Load() == 0
		if failures++; !idle || !rt.failed.Load() {
			failures = 0
		}
		if progress() || idle && rt.calls.Load() == 0 {
			misses = 0
		} else if misses++; misses == 1 {
			r.tasks.Go(func() { rt.probe(ctx, k) })
		}
	}
	r.options.Logger.Debug("closing an unresponsive connection of a multi-region cluster", "peer_node", rt.to.Node, "remote_region", rt.to.Region)
}

// probe provokes a response: nodes of every version reject an empty packet at once.
func (rt *route) probe(ctx context.Context, k keepalive) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(k.misses)*k.interval)
	defer cancel()
	_, _ = pb.NewUnionClient(rt.conn).Tell(ctx, new(pb.Packet))
}
