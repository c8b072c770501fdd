package tunnel

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	pb "github.com/roundtabledb/roundtable/proto/union"
)

// All traffic from this node to another region passes through one node there. If that node
// vanishes without closing the connection, its whole region is unreachable until the connection is
// replaced. gRPC's keepalive needs more than ten seconds for that, so the tunnel has its own.
const (
	keepaliveInterval = 250 * time.Millisecond
	// keepaliveMisses is the number of consecutive silent intervals that close a connection.
	// Counting intervals instead of time keeps a pause of this process from closing it.
	keepaliveMisses = 5
)

// watchedConn records whether data arrives. Any data counts, because the response to a probe may
// be queued behind a snapshot.
type watchedConn struct {
	net.Conn
	received atomic.Bool
	stop     context.CancelFunc
}

// Read implements net.Conn.
func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.received.Store(true)
	}
	return n, err
}

// Close implements net.Conn.
func (c *watchedConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

// watch takes over a new connection to a region, and closes it when the other end goes silent
// or its address is no longer usable.
func (r *Pool) watch(region, address string, conn net.Conn) (net.Conn, error) {
	ctx, stop := context.WithCancel(context.Background())
	c := &watchedConn{Conn: conn, stop: stop}
	if !r.run(func() { r.keepalive(ctx, region, address, c) }) {
		_ = c.Close()
		return nil, net.ErrClosed
	}
	return c, nil
}

func (r *Pool) keepalive(ctx context.Context, region, address string, c *watchedConn) {
	for misses := 0; misses < keepaliveMisses; {
		if !duty.Sleep(ctx, keepaliveInterval) {
			return
		}
		if !r.usable(region, address) {
			_ = c.Close()
			return
		}
		if c.received.Swap(false) {
			misses = 0
		} else if misses++; misses == 1 {
			r.tasks.Go(func() { r.probe(ctx, region) })
		}
	}
	r.options.Logger.Debug("closing an unresponsive connection of a multi-region cluster", "remote_region", region)
	_ = c.Close()
}

// probe provokes a response: nodes of every version reject an empty packet at once.
func (r *Pool) probe(ctx context.Context, region string) {
	ctx, cancel := context.WithTimeout(ctx, keepaliveMisses*keepaliveInterval)
	defer cancel()
	if client, err := r.Client(Address{Region: region}); err == nil {
		_, _ = client.Tell(ctx, new(pb.Packet))
	}
}
