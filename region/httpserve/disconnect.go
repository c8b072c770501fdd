package httpserve

import (
	"context"
	"crypto/tls"
	"syscall"
)

// Disconnected reports whether a request has ended, or its client has closed the connection or the
// sending half of it. It costs a system call. The fast path detects a disconnect only on Linux.
func Disconnected(ctx context.Context) (closed bool) {
	r, ok := ctx.Value(requestKey{}).(*requestContext)
	if !ok || ctx.Err() != nil {
		return ctx.Err() != nil
	}
	conn := r.conn.rwc
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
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
