package server

import (
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/wan"
)

// WAN is the network between regions.
type WAN struct{ *wan.Network }

// NewWAN returns a network on which bytes take so long, one way.
func NewWAN(delay time.Duration) *WAN { return &WAN{wan.New(delay)} }

// Close ends all connections. It never fails.
func (w *WAN) Close() error {
	w.Network.Close()
	return nil
}

// Connect gives each region ways to the nodes of all others, for their next
// start.
func (w *WAN) Connect(regions ...*Region) error {
	for _, from := range regions {
		for _, to := range regions {
			if from == to {
				continue
			}
			for _, n := range to.Nodes {
				free, err := Addresses(1)
				if err != nil {
					return err
				}
				at, err := w.Proxy(from.Name, to.Name, free[0], n.Peer)
				if err != nil {
					return err
				}
				from.AddArguments("--remotes", to.Name+"="+at)
			}
		}
	}
	return nil
}

// Relay makes the nodes of a region reach each other through the network from their next start. It returns
// a count of the bytes that they have exchanged, without gossip.
func (w *WAN) Relay(r *Region) (moved func() int64, err error) {
	callers, listeners := r.Name+"/callers", r.Name+"/listeners"
	for _, n := range r.Nodes {
		free, err := Addresses(1)
		if err != nil {
			return nil, err
		}
		at, err := w.Proxy(callers, listeners, free[0], n.Peer)
		if err != nil {
			return nil, err
		}
		n.arguments = append(n.arguments, "--peer-advertise", at)
	}
	return func() int64 { return w.Moved(callers, listeners) + w.Moved(listeners, callers) }, nil
}

// RoundTrip measures the median time that a byte takes to an echo server in another region and back.
func (w *WAN) RoundTrip() (time.Duration, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	var echo sync.WaitGroup
	defer echo.Wait()
	defer l.Close()
	echo.Go(func() {
		if conn, err := l.Accept(); err == nil {
			_, _ = io.Copy(conn, conn)
			_ = conn.Close()
		}
	})
	conn := w.Dial("ping", "echo", l.Addr().String())
	defer conn.Close()
	times, b := make([]time.Duration, 15), []byte{0}
	for i := range times {
		begin := time.Now()
		if _, err := conn.Write(b); err != nil {
			return 0, err
		}
		if _, err := conn.Read(b); err != nil {
			return 0, err
		}
		times[i] = time.Since(begin)
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}
