package tunnel

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	pb "github.com/roundtabledb/roundtable/proto/union"
)

// tunnelStream is either end of a gRPC stream that tunnels a connection.
type tunnelStream interface {
	Send(*pb.Piece) error
	Recv() (*pb.Piece, error)
}

const (
	chunkSize = 64 << 10
	// linger is how long the remote end has to finish after a local close.
	linger = 10 * time.Second
)

// copyToStream copies from conn to the stream until either ends.
func copyToStream(s tunnelStream, conn net.Conn) {
	buffer := make([]byte, chunkSize)
	for {
		n, err := conn.Read(buffer)
		if n > 0 && s.Send(&pb.Piece{Data: buffer[:n]}) != nil || err != nil {
			return
		}
	}
}

// copyFromStream copies from the stream to conn, and closes conn when either ends.
func copyFromStream(s tunnelStream, conn net.Conn) {
	defer conn.Close()
	for {
		p, err := s.Recv()
		if err != nil {
			return
		}
		if _, err := conn.Write(p.Data); err != nil {
			return
		}
	}
}

// relay copies one stream to another until either ends.
func relay(from, to tunnelStream) error {
	for {
		p, err := from.Recv()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = to.Send(p)
		}
		if err != nil {
			return err
		}
	}
}

// dial opens a tunnel to the RPC or gossip endpoint of an embedded node.
func (r *Pool) dial(ctx context.Context, way *pb.Way) (net.Conn, error) {
	stream, cancel, err := r.openTunnel(ctx, way)
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	if !r.run(func() {
		copyFromStream(stream, far)
		cancel()
	}) {
		cancel()
		_ = far.Close()
		return nil, net.ErrClosed
	}
	if !r.run(func() {
		copyToStream(stream, far)
		_ = stream.CloseSend()
		if loop.Sleep(stream.Context(), linger) {
			cancel()
		}
	}) {
		_ = near.Close()
		return nil, net.ErrClosed
	}
	return tunnelConn{near, address(way.From), address(way.To)}, nil
}

// openTunnel opens a tunnel stream and waits until the target accepts it. ctx bounds only the opening.
func (r *Pool) openTunnel(ctx context.Context, way *pb.Way) (pb.Union_ConnectClient, context.CancelFunc, error) {
	to, err := ParseAddress(way.To)
	if err != nil {
		return nil, nil, err
	}
	rt, err := r.route(to)
	if err != nil {
		return nil, nil, err
	}
	streaming, cancel := context.WithCancel(r.ctx)
	opened := context.AfterFunc(ctx, cancel)
	stream, err := pb.NewUnionClient(rt.conn).Connect(streaming)
	if err == nil {
		err = stream.Send(&pb.Piece{Way: way})
	}
	if err == nil || err == io.EOF {
		_, err = stream.Recv() // after io.EOF, Recv returns the cause
	}
	if !opened() && err == nil {
		err = context.Cause(ctx)
	}
	if rt.failed.Store(err != nil); err != nil {
		cancel()
		return nil, nil, err
	}
	rt.tunnels.Add(1)
	context.AfterFunc(stream.Context(), func() { rt.tunnels.Add(-1) })
	return stream, cancel, nil
}

// address is an embedded node's name as a net.Addr.
type address string

func (address) Network() string  { return "union" }
func (a address) String() string { return string(a) }

// tunnelConn is a tunneled connection with the addresses of its endpoints.
type tunnelConn struct {
	net.Conn
	local, remote address
}

func (c tunnelConn) LocalAddr() net.Addr  { return c.local }
func (c tunnelConn) RemoteAddr() net.Addr { return c.remote }

// listener accepts tunneled connections for an embedded node.
type listener struct {
	name  address
	conns chan net.Conn
	ctx   context.Context
	close context.CancelFunc
}

func (d *listener) deliver(c net.Conn) bool {
	select {
	case d.conns <- c:
		return true
	case <-d.ctx.Done():
		return false
	}
}

// Accept implements net.Listener.
func (d *listener) Accept() (net.Conn, error) {
	select {
	case c := <-d.conns:
		return c, nil
	case <-d.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (d *listener) Close() error {
	if d.ctx.Err() != nil {
		return net.ErrClosed
	}
	d.close()
	return nil
}

// Addr implements net.Listener.
func (d *listener) Addr() net.Addr { return d.name }
