package wan

import (
	"context"
	"net"
)

// ProxyPackets is like Proxy for UDP between the nodes of one region. Packets are not delayed, and flow in one
// direction only. They are dropped while the link is cut.
func (w *Network) ProxyPackets(from, to, at, node string) (string, error) {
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
				_, _ = conn.WriteTo(packet[:n], far) // UDP allows packet loss
			}
		}
	})
	return conn.LocalAddr().String(), nil
}
