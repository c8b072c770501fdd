package recovery

import (
	"context"
	"errors"
	"net"
)

// RefuseDial is the dialer of an isolated node.
func RefuseDial(context.Context, string) (net.Conn, error) {
	return nil, errors.New("connections to other nodes are disabled during recovery")
}

// IdleListener returns a listener that never accepts a connection.
func IdleListener() net.Listener { return idleListener{make(chan struct{})} }

type idleListener struct{ closed chan struct{} }

func (d idleListener) Accept() (net.Conn, error) {
	<-d.closed
	return nil, net.ErrClosed
}

func (d idleListener) Close() error { close(d.closed); return nil }

func (d idleListener) Addr() net.Addr { return &net.TCPAddr{} }
