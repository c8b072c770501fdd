package process

import (
	"net"
	"time"
)

// Plain lists the ports that other machines can reach without TLS: api, routing, peers, gossip.
func (p *Process) Plain() []string {
	var ports []string
	if p.config.Certificate == nil && reachable(p.config.API) {
		ports = append(ports, "api")
	}
	if p.config.Certificate == nil && reachable(p.config.Routing) {
		ports = append(ports, "routing")
	}
	if !p.config.Node.Peers.Secure() && reachable(p.config.Node.Listener) {
		ports = append(ports, "peers")
	}
	if g := p.config.Node.Gossip; g != nil && g.Transport == nil && (len(g.Key) == 0 || g.AcceptPlaintext) {
		if host, _, err := net.SplitHostPort(g.Bind); err != nil || !net.ParseIP(host).IsLoopback() {
			ports = append(ports, "gossip")
		}
	}
	return ports
}

// reachable reports whether a listener is for other machines.
func reachable(l net.Listener) bool {
	if l == nil {
		return false
	}
	at, ok := l.Addr().(*net.TCPAddr)
	return ok && !at.IP.IsLoopback()
}

// certificateExpires returns the earliest expiry of the certificates, or zero without any.
func (p *Process) certificateExpires() time.Time {
	var first time.Time
	for _, at := range []time.Time{p.config.Certificate.Expires(), p.config.Node.Peers.Expires()} {
		if first.IsZero() || !at.IsZero() && at.Before(first) {
			first = at
		}
	}
	return first
}
