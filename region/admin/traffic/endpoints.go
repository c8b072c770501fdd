package traffic

import (
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// API describes the node's API port.
type API struct {
	// Listener and TLS may be nil.
	Listener net.Listener
	TLS      *tls.Config
	// Advertised is the address at which the other nodes reach this one.
	Advertised string
}

// endpoint is where clients call a node directly.
type endpoint struct {
	Address string `json:"address"`
	// Issuer identifies the CA of the node's certificate. It is empty without TLS.
	Issuer string `json:"issuer,omitempty"`
}

// endpoint returns the advertised IP address with the API's port, if the node listens there and its certificate covers it.
// A name may resolve differently for clients, and a loopback address may be the end of a tunnel, so neither counts.
func (a API) endpoint() endpoint {
	peer, err := netip.ParseAddrPort(a.Advertised)
	if err != nil || a.Listener == nil || !peer.Addr().IsGlobalUnicast() {
		return endpoint{}
	}
	bound, err := netip.ParseAddrPort(a.Listener.Addr().String())
	if err != nil || bound.Addr() != peer.Addr() && !bound.Addr().IsUnspecified() {
		return endpoint{}
	}
	own := endpoint{Address: netip.AddrPortFrom(peer.Addr(), bound.Port()).String()}
	if a.TLS == nil {
		return own
	}
	pair, err := a.TLS.GetCertificate(nil)
	if err != nil || pair.Leaf == nil || pair.Leaf.VerifyHostname(peer.Addr().String()) != nil {
		return endpoint{}
	}
	if own.Issuer = fmt.Sprintf("%x", pair.Leaf.AuthorityKeyId); own.Issuer == "" { // self-signed
		own.Issuer = fmt.Sprintf("%x", pair.Leaf.Signature)
	}
	return own
}

// host is the address as in a Host header, without the scheme's default port. The SDK for Java accepts no port.
func (e endpoint) host() string {
	if e.Issuer == "" {
		return strings.TrimSuffix(e.Address, ":80")
	}
	return strings.TrimSuffix(e.Address, ":443")
}

// calledBy reports whether a request has come straight to the endpoint. A balancer, NAT or a port
// mapping makes the address that the client called differ from the one that accepted the connection.
func (e endpoint) calledBy(r *http.Request) bool {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	return ok && (r.Host == e.host() || r.Host == e.Address) && local.String() == e.Address
}

// Endpoints returns the API addresses of the healthy nodes in random order, because clients take the first.
// It returns none unless the client has called this node by its own address, and so is on the nodes' network.
func (m *Monitor) Endpoints(r *http.Request) []string {
	own := m.api.endpoint()
	if !own.calledBy(r) {
		return nil
	}
	var all []string
	s := m.node.Catalog().State()
	if m.Check(true) == nil && s.Leaving(m.node.ID()) == nil {
		all = append(all, own.host())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, other := range m.state.others {
		if e := other.Endpoint; e.Address != "" && e.Issuer == own.Issuer && s.Leaving(other.node) == nil {
			all = append(all, e.host())
		}
	}
	if len(all) == 0 {
		return []string{own.host()}
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}
