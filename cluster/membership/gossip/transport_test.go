package gossip

import (
	"log"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/roundtabledb/roundtable/cluster"
)

// TestWhereToListen covers host names, because memberlist treats one that it cannot parse as the wildcard address.
func TestWhereToListen(t *testing.T) {
	for _, tt := range []struct{ bind, advertise, want string }{
		{"", "", "0.0.0.0"},
		{":7001", "10.0.0.1:7001", "0.0.0.0"},
		{":7001", "[fd00::1]:7001", "::"},
		{"10.0.0.1:7001", "", "10.0.0.1"},
		{"localhost:7001", "", "loopback"},
		{"[::1]:7001", "", "::1"},
	} {
		c := memberlist.DefaultLANConfig()
		m := &Members{options: Options{BindAddr: tt.bind, AdvertiseAddr: tt.advertise}}
		if err := m.addresses(c); err != nil {
			t.Errorf("%q: %v", tt.bind, err)
			continue
		}
		if tt.want == "loopback" && net.ParseIP(c.BindAddr).IsLoopback() {
			continue
		}
		if c.BindAddr != tt.want {
			t.Errorf("%q listens on %s, want %s", tt.bind, c.BindAddr, tt.want)
		}
	}
	m := &Members{options: Options{BindAddr: "no such host:7001"}}
	if err := m.addresses(memberlist.DefaultLANConfig()); err == nil {
		t.Error("a name without an address is listened on")
	}
}

// TestShutdownEndsStreams uses a peer that accepts a stream and then sends nothing.
func TestShutdownEndsStreams(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	c := memberlist.DefaultLANConfig()
	c.BindAddr, c.BindPort = "127.0.0.1", 0
	s, err := listen(c, log.Default())
	if err != nil {
		t.Fatal(err)
	}
	conn, err := s.DialTimeout(silent.Addr().String(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := s.Shutdown(); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Error("a silent stream was read from")
	}
	if _, err := s.DialTimeout(silent.Addr().String(), time.Minute); err == nil {
		t.Error("a stream was dialled after the end")
	}
}

// TestNamesMustFit checks that names which fit in a node's gossip metadata at startup still fit after it joins a
// region.
func TestNamesMustFit(t *testing.T) {
	longest := cluster.NodeID(strings.Repeat("n", longestName))
	store := "0b5c4c5e-1111-4222-8333-000000000001"
	for _, tt := range []struct {
		name    string
		address int
		cluster int
		fits    bool
	}{
		{"usual", 60, 10, true},
		{"the longest host", 253 + 6, 10, true},
		{"a long address and a long cluster", 253, 100, false},
	} {
		m := Meta{NodeID: longest, Store: store, Cluster: strings.Repeat("c", tt.cluster), PeerAddr: strings.Repeat("a", tt.address)}
		if err := m.check(); (err == nil) != tt.fits {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}
