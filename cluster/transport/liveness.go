package transport

import (
	"net"
	"sync/atomic"
)

// Connections within and between regions use this file to detect a network that drops their packets.

var padding [9000]byte

// Padding returns bytes that make a message too large for one jumbo frame. A handshake with them fails on
// a path that drops large packets, which turns that fault into an ordinary outage. They must not be changed.
func Padding() []byte { return padding[:] }

// Meter counts the reads that return data. They tell a slow connection from a stalled one, which a timeout
// cannot. It is safe for concurrent use.
type Meter struct{ reads atomic.Uint64 }

// Wrap returns a connection whose reads are counted.
func (m *Meter) Wrap(c net.Conn) net.Conn { return meteredConn{c, m} }

// Progress returns a function for one goroutine, which reports whether data has arrived since its last call.
// For a nil Meter, it always has.
func (m *Meter) Progress() func() bool {
	if m == nil {
		return func() bool { return true }
	}
	seen := m.reads.Load()
	return func() bool {
		before := seen
		seen = m.reads.Load()
		return seen != before
	}
}

// MeterOf returns the Meter of the connection with a local address, or nil. The address is all that
// a gRPC handler sees of its connection.
func MeterOf(local net.Addr) *Meter {
	a, _ := local.(meteredAddr)
	return a.meter
}

type meteredConn struct {
	net.Conn
	meter *Meter
}

type meteredAddr struct {
	net.Addr
	meter *Meter
}

func (c meteredConn) LocalAddr() net.Addr { return meteredAddr{c.Conn.LocalAddr(), c.meter} }

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.meter.reads.Add(1)
	}
	return n, err
}
