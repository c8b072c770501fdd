package local

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"syscall"
)

// Ports is a block of ports that no other caller of ClaimPorts uses, in any process. They are below the ephemeral
// range, so that a restarted node finds its port free.
type Ports struct {
	base, next int
	claim      net.Listener
}

const (
	firstPort    = 10240
	portBlocks   = 75
	portsOfBlock = 300
)

// ClaimPorts claims a block until Close. Its first port is bound to keep others away.
func ClaimPorts() (*Ports, error) {
	// On its first use package os forks without ForkLock, to test for pidfd support. Have it do so
	// now: during a probe, the child would keep the port bound.
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Release()
	}
	from := rand.IntN(portBlocks)
	for i := range portBlocks {
		base := firstPort + (from+i)%portBlocks*portsOfBlock
		claim, err := net.Listen("tcp", loopback(base))
		if err == nil {
			return &Ports{base: base, next: base + 1, claim: claim}, nil
		}
	}
	return nil, errors.New("all blocks of ports are taken")
}

// Close gives the ports back.
func (p *Ports) Close() error { return p.claim.Close() }

// Next returns a port that is free for TCP and UDP.
func (p *Ports) Next() (int, error) {
	for ; p.next < p.base+portsOfBlock; p.next++ {
		if free(p.next) {
			p.next++
			return p.next - 1, nil
		}
	}
	return 0, errors.New("the block of ports is used up")
}

// Address returns a loopback address with a port of its own.
func (p *Ports) Address() (string, error) {
	port, err := p.Next()
	return loopback(port), err
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

func free(port int) bool {
	// A child that is forked now would keep the port bound until its exec. Other systems take
	// this lock themselves to open a socket, and it is not reentrant.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", loopback(port))
	if err != nil {
		return false
	}
	_ = l.Close()
	c, err := net.ListenPacket("udp", loopback(port))
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}

// Addresses returns loopback addresses whose ports are free for both TCP and UDP. Another process could take them
// before they are used, but that is unlikely, because the system assigns ports in rotation.
func Addresses(n int) ([]string, error) {
	var addresses []string
	var held []io.Closer
	defer func() {
		for _, h := range held {
			_ = h.Close()
		}
	}()
	for attempts := 0; len(addresses) < n && attempts < 10*n; attempts++ {
		tcp, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		held = append(held, tcp)
		udp, err := net.ListenPacket("udp", tcp.Addr().String())
		if err != nil {
			continue
		}
		held = append(held, udp)
		addresses = append(addresses, tcp.Addr().String())
	}
	if len(addresses) < n {
		return nil, errors.New("no free ports")
	}
	return addresses, nil
}
