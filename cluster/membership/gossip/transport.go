package gossip

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
)

// Transport carries gossip. It has a name here so that whoever passes one on
// need not know the library.
type Transport = memberlist.Transport

// sockets is memberlist's own transport, except that Shutdown ends the streams
// that it has dialled, and those that it is dialling: else a node that stops would
// wait for others that do not answer.
type sockets struct {
	*memberlist.NetTransport
	via    func(address string) string
	ctx    context.Context
	cancel context.CancelFunc
}

var _ memberlist.NodeAwareTransport = (*sockets)(nil)

// listen opens the sockets for gossip, and completes the configuration by what
// they got.
func listen(c *memberlist.Config, logger *log.Logger) (*sockets, error) {
	t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{c.BindAddr}, BindPort: c.BindPort, Logger: logger,
	})
	if err != nil {
		return nil, fmt.Errorf("member: %w", err)
	}
	if c.BindPort == 0 {
		c.BindPort = t.GetAutoBindPort()
		c.AdvertisePort = cmp.Or(c.AdvertisePort, c.BindPort)
	}
	s := &sockets{NetTransport: t, via: func(address string) string { return address }}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// WriteTo implements memberlist.Transport.
func (s *sockets) WriteTo(b []byte, addr string) (time.Time, error) {
	return s.NetTransport.WriteTo(b, s.via(addr))
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (s *sockets) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return s.WriteTo(b, a.Addr)
}

// DialTimeout implements memberlist.Transport.
func (s *sockets) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", s.via(addr))
	if err != nil {
		return nil, err
	}
	return &dialled{Conn: conn, forget: context.AfterFunc(s.ctx, func() { conn.Close() })}, nil
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (s *sockets) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return s.DialTimeout(a.Addr, timeout)
}

// Shutdown implements memberlist.Transport.
func (s *sockets) Shutdown() error {
	s.cancel()
	return s.NetTransport.Shutdown()
}

// dialled is a stream that ends with the sockets.
type dialled struct {
	net.Conn
	forget func() bool
}

func (d *dialled) Close() error {
	d.forget()
	return d.Conn.Close()
}

// splitAddr takes "host:port" apart. The host may be empty.
func splitAddr(addr string) (host string, port int, err error) {
	host, service, err := net.SplitHostPort(addr)
	if err == nil {
		port, err = strconv.Atoi(service)
	}
	if err != nil {
		return "", 0, fmt.Errorf("member: address %q: %w", addr, err)
	}
	return host, port, nil
}

// addressOf is the address of a host, as memberlist wants it: it would take a name
// that it is to listen on for all addresses.
func addressOf(host string) (string, error) {
	ip, err := net.ResolveIPAddr("ip", host)
	if err != nil {
		return "", fmt.Errorf("member: %w", err)
	}
	return ip.String(), nil
}

// resolve gives the addresses behind a seed's name. A seed without a port gossips on
// the port that this node does.
func resolve(ctx context.Context, seed string, port int) ([]string, error) {
	host, service, err := net.SplitHostPort(seed)
	if err != nil {
		host, service = strings.Trim(seed, "[]"), strconv.Itoa(port)
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	addrs := make([]string, len(ips))
	for i, ip := range ips {
		addrs[i] = net.JoinHostPort(ip.Unmap().String(), service)
	}
	return addrs, nil
}
