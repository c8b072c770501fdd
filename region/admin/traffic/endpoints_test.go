package traffic

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"testing"
)

type boundAt struct {
	net.Listener
	address string
}

func (b boundAt) Addr() net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(b.address)) }

func TestOwnEndpoint(t *testing.T) {
	certified := func(ip string, authority ...byte) *tls.Config {
		leaf := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(ip)}, AuthorityKeyId: authority, Signature: []byte{9}}
		return &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &tls.Certificate{Leaf: leaf}, nil }}
	}
	for name, c := range map[string]struct {
		bound, advertised string
		tls               *tls.Config
		want              endpoint
	}{
		"all interfaces":    {"[::]:8000", "10.0.0.1:7000", nil, endpoint{Address: "10.0.0.1:8000"}},
		"IPv6":              {"[fd00::1]:8000", "[fd00::1]:7000", nil, endpoint{Address: "[fd00::1]:8000"}},
		"covered":           {"10.0.0.1:8000", "10.0.0.1:7000", certified("10.0.0.1", 1), endpoint{"10.0.0.1:8000", "01"}},
		"self-signed":       {"10.0.0.1:8000", "10.0.0.1:7000", certified("10.0.0.1"), endpoint{"10.0.0.1:8000", "09"}},
		"not covered":       {"10.0.0.1:8000", "10.0.0.1:7000", certified("10.0.0.2", 1), endpoint{}},
		"another interface": {"10.9.0.1:8000", "10.0.0.1:7000", nil, endpoint{}},
		"a name":            {"[::]:8000", "pod-0.roundtable:7000", nil, endpoint{}},
		"loopback":          {"127.0.0.1:8000", "127.0.0.1:7000", nil, endpoint{}},
	} {
		if got := (API{Listener: boundAt{address: c.bound}, Advertised: c.advertised, TLS: c.tls}).endpoint(); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestDefaultPortIsOmitted(t *testing.T) {
	for e, want := range map[endpoint]string{
		{"10.0.0.1:443", "01"}: "10.0.0.1", {"10.0.0.1:80", ""}: "10.0.0.1", {"10.0.0.1:80", "01"}: "10.0.0.1:80", {"10.0.0.1:8080", ""}: "10.0.0.1:8080",
	} {
		if got := e.host(); got != want {
			t.Errorf("%+v: got %s, want %s", e, got, want)
		}
	}
}
