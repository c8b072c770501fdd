package wan

import (
	"context"
	"net"
)

// LayPackets is Lay for UDP, between nodes of one region: packets take no time, and go one way only.
// Those that meet a cut are lost.
func (w *Network) LayPackets(from, to, at, node string) (string, error) {
	far, err := net.ResolveUDPAddr("udp", node)
	if err != nil {
		return "", err
	}
	conn, err := net.ListenPacket("udp", at)
	if err != nil {
		return "", err
	}
	out := w.open(from, to)
	context.AfterFunc(w.ctx, func() { _ = conn.Close() })
	w.serves.Go(func() {
		packet := make([]byte, 64<<10)
		for {
			n, _, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			if passed, _ := w.try(out, n); passed {
				_, _ = conn.WriteTo(packet[:n], far) // or it is lost, as packets may be
			}
		}
	})
	return conn.LocalAddr().String(), nil
}
