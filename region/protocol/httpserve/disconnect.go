package httpserve

import (
	"context"
	"crypto/tls"
	"net"
	"syscall"
)

// Disconnected reports whether a request has ended, or its client has closed the connection or the
// sending half of it. It costs a system call. The fast path detects a disconnect only on Linux.
// A disconnect counts toward Server.Pace.
func Disconnected(ctx context.Context) bool {
	r, ok := ctx.Value(requestKey{}).(*requestContext)
	if !ok || ctx.Err() != nil {
		return ctx.Err() != nil
	}
	if !closedByPeer(r.conn.rwc) {
		return false
	}
	r.conn.server.timeouts.addWasted(r.conn.template.RemoteAddr)
	return true
}

func closedByPeer(conn net.Conn) (closed bool) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	conn = socketOf(conn)
	if simulated, ok := conn.(interface{ HungUp() bool }); ok {
		return simulated.HungUp()
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	return err == nil && raw.Control(func(fd uintptr) { closed = hungUp(fd) }) == nil && closed
}

// socketOf looks through the wrapper of a connection that began with a PROXY protocol header.
func socketOf(conn net.Conn) net.Conn {
	if proxied, ok := conn.(interface{ Raw() net.Conn }); ok {
		return proxied.Raw()
	}
	return conn
}
