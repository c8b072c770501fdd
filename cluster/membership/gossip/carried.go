package gossip

import (
	"context"
	"crypto/sha256"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// Carrier delivers gossip to nodes that are identified only by name.
type Carrier interface {
	// SendPacket sends a packet, which may be lost. It must not block.
	SendPacket(to string, packet []byte)
	// Dial opens a stream.
	Dial(ctx context.Context, to string) (net.Conn, error)
}

// Carried is a Transport that delegates delivery to a Carrier. memberlist requires addresses, so each node gets a
// synthetic one derived from its name.
type Carried struct {
	self    string
	carrier Carrier
	packets chan *memberlist.Packet
	streams chan net.Conn
	ctx     context.Context
	cancel  context.CancelFunc

	mu struct {
		sync.Mutex
		names map[string]string // by address
	}
}

var _ memberlist.NodeAwareTransport = (*Carried)(nil)

// carriedPort is the port of all synthetic addresses.
const carriedPort = 7946

// NewCarried returns the transport for a node.
func NewCarried(self string, c Carrier) *Carried {
	t := &Carried{self: self, carrier: c, packets: make(chan *memberlist.Packet, 64), streams: make(chan net.Conn)}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.mu.names = map[string]string{}
	return t
}

// addressMadeOf derives a unique private IPv6 address from a node's name.
func addressMadeOf(name string) netip.AddrPort {
	sum := sha256.Sum256([]byte(name))
	ip := [16]byte(sum[:16])
	ip[0] = 0xfd
	return netip.AddrPortFrom(netip.AddrFrom16(ip), carriedPort)
}

// Seed returns the address with which to use a node as a gossip seed.
func (t *Carried) Seed(name string) string {
	address := addressMadeOf(name).String()
	t.learn(address, name)
	return address
}

func (t *Carried) learn(address, name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.names[address] = name
}

// nameOf returns the node at an address. memberlist's name for it starts with the node's own.
func (t *Carried) nameOf(a memberlist.Address) string {
	if name, _, _ := strings.Cut(a.Name, "#"); name != "" {
		t.learn(a.Addr, name)
		return name
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.names[a.Addr]
}

// Receive delivers a packet from another node.
func (t *Carried) Receive(from string, packet []byte) {
	p := &memberlist.Packet{Buf: packet, From: net.UDPAddrFromAddrPort(addressMadeOf(from)), Timestamp: time.Now()}
	t.learn(p.From.String(), from)
	select {
	case t.packets <- p:
	default: // drop the packet, as a full socket buffer would
	}
}

// Accept delivers a stream that another node has opened. It reports false once the transport is shut down.
func (t *Carried) Accept(conn net.Conn) bool {
	select {
	case t.streams <- conn:
		return true
	case <-t.ctx.Done():
		return false
	}
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *Carried) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return addressMadeOf(t.self).Addr().AsSlice(), carriedPort, nil
}

// WriteTo implements memberlist.Transport.
func (t *Carried) WriteTo(b []byte, address string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: address})
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *Carried) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if name := t.nameOf(a); name != "" && t.ctx.Err() == nil {
		t.carrier.SendPacket(name, append([]byte(nil), b...))
	}
	return time.Now(), nil
}

// PacketCh implements memberlist.Transport.
func (t *Carried) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *Carried) StreamCh() <-chan net.Conn { return t.streams }

// DialTimeout implements memberlist.Transport.
func (t *Carried) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: address}, timeout)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *Carried) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	name := t.nameOf(a)
	if name == "" {
		return nil, &net.OpError{Op: "dial", Net: "gossip", Err: os.ErrNotExist}
	}
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	return t.carrier.Dial(ctx, name)
}

// Shutdown implements memberlist.Transport.
func (t *Carried) Shutdown() error {
	t.cancel()
	return nil
}
