package union

import (
	"context"
	"io"
	"net"
	"time"

	pb "github.com/roundtabledb/roundtable/proto/union"
)

// pieces is a stream in either direction.
type pieces interface {
	Send(*pb.Piece) error
	Recv() (*pb.Piece, error)
}

const (
	pieceSize = 64 << 10
	// linger is how long the other end may take to end a connection that was closed here.
	linger = 10 * time.Second
)

// give sends what a connection has to say, until that or the stream ends.
func give(s pieces, conn net.Conn) {
	buffer := make([]byte, pieceSize)
	for {
		n, err := conn.Read(buffer)
		if n > 0 && s.Send(&pb.Piece{Data: buffer[:n]}) != nil || err != nil {
			return
		}
	}
}

// take writes to a connection what comes by a stream, and closes it when either ends.
func take(s pieces, conn net.Conn) {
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

// pass hands the pieces of one stream on to another, until either ends.
func pass(from, to pieces) error {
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

// dial connects to a node of a union: to its service, or to its gossip.
func (u *Unions) dial(ctx context.Context, way *pb.Way) (net.Conn, error) {
	stream, cancel, err := u.open(ctx, way)
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	if !u.run(func() {
		take(stream, far)
		cancel()
	}) {
		cancel()
		_ = far.Close()
		return nil, net.ErrClosed
	}
	if !u.run(func() {
		give(stream, far)
		_ = stream.CloseSend()
		select {
		case <-stream.Context().Done():
		case <-time.After(linger):
			cancel()
		}
	}) {
		_ = near.Close()
		return nil, net.ErrClosed
	}
	return conn{near, address(way.From), address(way.To)}, nil
}

// open opens the stream for a connection, and waits until the node has taken it. ctx bounds that
// alone.
func (u *Unions) open(ctx context.Context, way *pb.Way) (pb.Union_ConnectClient, context.CancelFunc, error) {
	to, err := placeOf(way.To)
	if err != nil {
		return nil, nil, err
	}
	client, err := u.roads.to(to)
	if err != nil {
		return nil, nil, err
	}
	streaming, cancel := context.WithCancel(u.ctx)
	opened := context.AfterFunc(ctx, cancel)
	stream, err := client.Connect(streaming)
	if err == nil {
		err = stream.Send(&pb.Piece{Way: way})
	}
	if err == nil || err == io.EOF {
		_, err = stream.Recv() // which has the reason
	}
	if !opened() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		cancel()
		return nil, nil, err
	}
	return stream, cancel, nil
}

// address is a place as the net package wants it.
type address string

func (address) Network() string  { return "union" }
func (a address) String() string { return string(a) }

// conn is a connection that says between whom it is.
type conn struct {
	net.Conn
	local, remote address
}

func (c conn) LocalAddr() net.Addr  { return c.local }
func (c conn) RemoteAddr() net.Addr { return c.remote }

// door is where connections to a node of a union come in.
type door struct {
	name  address
	conns chan net.Conn
	ctx   context.Context
	close context.CancelFunc
}

func newDoor(name string) *door {
	d := &door{name: address(name), conns: make(chan net.Conn)}
	d.ctx, d.close = context.WithCancel(context.Background())
	return d
}

func (d *door) enter(c net.Conn) bool {
	select {
	case d.conns <- c:
		return true
	case <-d.ctx.Done():
		return false
	}
}

// Accept implements net.Listener.
func (d *door) Accept() (net.Conn, error) {
	select {
	case c := <-d.conns:
		return c, nil
	case <-d.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (d *door) Close() error {
	if d.ctx.Err() != nil {
		return net.ErrClosed
	}
	d.close()
	return nil
}

// Addr implements net.Listener.
func (d *door) Addr() net.Addr { return d.name }
