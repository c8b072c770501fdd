package httpserve

import (
	"cmp"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// Pacing begins at timeoutsPerCPU recent timeouts. It starts at least pacedPerCPU connections a second.
	timeoutsPerCPU, pacedPerCPU = 25, 50
	// It accepts up to backlogPerCPU every paceTick, since even unread ones cost about 30 µs. The kernel
	// ignores further attempts, which their clients repeat after a second.
	backlogPerCPU, paceTick = 64, 25 * time.Millisecond
)

// pacedListener keeps delayed connections as bare file descriptors, because a net.Conn costs several system
// calls more. In the kernel's backlog they would delay all addresses alike.
type pacedListener struct {
	*net.TCPListener
	Pacing
	raw     syscall.RawConn
	server  *Server
	backlog int // 0 is the original one

	mu             sync.Mutex
	ready, delayed []bareConn // oldest first
	// next is the earliest start of a delayed connection.
	next, swept time.Time
	// timeout is the least age at which one was found closed since the last sweep, or 0.
	timeout    time.Duration
	tookOldest bool
}

type bareConn struct {
	fd    int
	from  netip.Addr
	since time.Time
}

func (c bareConn) close() bool { _ = syscall.Close(c.fd); return true }

func (s *Server) paced(l net.Listener, p Pacing) net.Listener {
	if tcp, ok := l.(*net.TCPListener); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return &pacedListener{TCPListener: tcp, Pacing: p, raw: raw, server: s}
		}
	}
	return l
}

func (l *pacedListener) Accept() (net.Conn, error) {
	for {
		fd, pacing := l.take()
		switch {
		case fd >= 0:
			file := os.NewFile(uintptr(fd), "")
			conn, err := net.FileConn(file)
			if _ = file.Close(); err == nil {
				return conn, nil
			}
			l.server.logf("http: cannot start a paced connection: %v", err)
		case !pacing:
			l.setBacklog(0)
			return l.TCPListener.Accept()
		}
		l.setBacklog(backlogPerCPU * l.CPUs)
		time.Sleep(paceTick)
		if err := l.raw.Control(l.collect); err != nil {
			return nil, err
		}
	}
}

// setBacklog restores the kernel's maximum for 0, which is what Go uses.
func (l *pacedListener) setBacklog(n int) {
	if n != l.backlog {
		l.backlog = n
		_ = l.raw.Control(func(fd uintptr) { _ = syscall.Listen(int(fd), cmp.Or(n, math.MaxUint16)) })
	}
}

func (l *pacedListener) Close() error {
	err := l.TCPListener.Close() // it waits for collect
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ready, l.delayed = slices.DeleteFunc(l.ready, bareConn.close), slices.DeleteFunc(l.delayed, bareConn.close)
	return err
}

// pause is the time between two starts. More clients make larger batches, so it is shorter while no request
// queues. Starting all at once on idle CPUs would renew the overload after every short stall.
func (p Pacing) pause(busy, queued bool) time.Duration {
	perCPU := 20 * pacedPerCPU
	if busy && (queued || p.TLS) {
		perCPU = pacedPerCPU
	} else if busy || p.TLS {
		perCPU = 5 * pacedPerCPU
	}
	return time.Second / time.Duration(perCPU*p.CPUs)
}

// take returns a connection that may start now, or else -1 and whether new ones have to be paced.
func (l *pacedListener) take() (fd int, pacing bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.ready) > 0 {
		fd, l.ready = l.ready[0].fd, l.ready[1:]
		return fd, true
	}
	busy, queued := l.Load()
	total, _ := l.server.timeouts.of(netip.Addr{})
	busy = busy && total >= timeoutsPerCPU*l.CPUs
	for now := time.Now(); len(l.delayed) > 0 && !now.Before(l.next); {
		if l.closeIfGoneLocked(l.delayed[0]) {
			l.delayed = l.delayed[1:]
			continue
		}
		// The newest has the most time left. But every other turn belongs to the oldest if that has
		// outlived the others, as that of a patient client or a health check does.
		i := len(l.delayed) - 1
		if l.tookOldest = !l.tookOldest && now.Sub(l.delayed[0].since) >= l.timeout*5/4; l.tookOldest {
			i = 0
		}
		fd = l.delayed[i].fd
		l.delayed = slices.Delete(l.delayed, i, i+1)
		l.next = now.Add(max(l.next.Sub(now), -4*paceTick) + l.pause(busy, queued))
		return fd, true
	}
	return -1, busy || len(l.delayed) > 0
}

func (l *pacedListener) closeIfGoneLocked(c bareConn) bool {
	if !hungUp(uintptr(c.fd)) {
		return false
	}
	l.server.timeouts.add(c.from)
	l.timeout = min(cmp.Or(l.timeout, time.Hour), time.Since(c.since))
	return c.close()
}

// collect moves connections out of the kernel's backlog, as far as the server's limit allows.
func (l *pacedListener) collect(listener uintptr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// A server that is at its limit makes room only for a connection that it has accepted.
	s, now := l.server, time.Now()
	limit := max(1, cmp.Or(s.maxConns, 1<<14)-s.open())
	if now.Sub(l.swept) >= time.Second {
		l.swept, l.timeout = now, 0
		if l.delayed = slices.DeleteFunc(l.delayed, l.closeIfGoneLocked); len(l.delayed) >= limit {
			l.delayed = slices.DeleteFunc(l.delayed, func(c bareConn) bool { return now.Sub(c.since) >= time.Second && c.close() })
		}
	}
	for n := 0; n <= l.backlog && len(l.delayed)+len(l.ready) < limit; n++ {
		fd, from, err := syscall.Accept4(int(listener), syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC)
		if err != nil {
			return // until the next tick
		}
		c := bareConn{fd: fd, since: now}
		switch from := from.(type) {
		case *syscall.SockaddrInet4:
			c.from = netip.AddrFrom4(from.Addr)
		case *syscall.SockaddrInet6:
			c.from = netip.AddrFrom16(from.Addr).Unmap()
		}
		if _, large := s.timeouts.of(c.from); large {
			l.delayed = append(l.delayed, c)
			s.delayed.Add(1)
		} else {
			l.ready = append(l.ready, c)
		}
	}
}
