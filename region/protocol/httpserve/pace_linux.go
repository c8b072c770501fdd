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

// These are per CPU.
const (
	// Pacing begins at manyTimeouts recent ones. It then starts as many connections a second as it can while
	// only wastedRate of them time out, but at least minRate.
	manyTimeouts, wastedRate, minRate, firstRate = 25, 50, 25, 200
	// It accepts maxRate a second, since even unread ones cost about 30 µs. The kernel ignores attempts
	// beyond shortBacklog, which their clients repeat after a second.
	maxRate, shortBacklog = 2000, 256
)

const (
	paceTick = 25 * time.Millisecond
	// gain doubles the rate in half a second. A higher one would overshoot, because timeouts come late.
	gain = 1.5
)

// pacedListener keeps delayed connections as bare file descriptors, because a net.Conn costs several system
// calls more. In the kernel's backlog they would delay all addresses alike.
type pacedListener struct {
	*net.TCPListener
	raw     syscall.RawConn
	server  *Server
	cpus    int
	busy    func() bool
	backlog int // 0 is the original one

	mu             sync.Mutex
	ready, delayed []bareConn // oldest first
	// rate is in starts per second and CPU. starts is how many are due.
	rate, starts                 float64
	collected, swept, tookNewest time.Time
	// timeout is the least age at which one was found closed since the last sweep, or 0.
	timeout time.Duration
}

type bareConn struct {
	fd    int
	from  netip.Addr
	since time.Time
}

func (c bareConn) close() bool { _ = syscall.Close(c.fd); return true }

func (s *Server) paced(l net.Listener, cpus int, busy func() bool) net.Listener {
	if tcp, ok := l.(*net.TCPListener); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return &pacedListener{TCPListener: tcp, raw: raw, server: s, cpus: cpus, busy: busy}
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
			if _ = file.Close(); err != nil {
				l.server.logf("http: cannot start a paced connection: %v", err)
			} else if conn.RemoteAddr() == nil { // it has been reset
				_ = conn.Close()
			} else {
				return conn, nil
			}
			continue
		case !pacing:
			l.setBacklog(0)
			return l.TCPListener.Accept()
		}
		l.setBacklog(shortBacklog * l.cpus)
		time.Sleep(paceTick)
		open := l.server.open() // not in Control, because the server closes its listeners under that lock
		if err := l.raw.Control(func(fd uintptr) { l.collect(int(fd), open) }); err != nil {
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

// take returns a connection that may start now, or else -1 and whether new ones have to be paced.
func (l *pacedListener) take() (fd int, pacing bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.ready) > 0 {
		fd, l.ready = l.ready[0].fd, l.ready[1:]
		return fd, true
	}
	for now := time.Now(); len(l.delayed) > 0 && l.starts >= 1; {
		// The oldest goes first if it has outlived others, as that of a patient client or a health check does.
		// The newest has the most time left, and gets some turns in any case.
		i := 0
		if l.closeIfGoneLocked(l.delayed[0]) {
			l.delayed = l.delayed[1:]
			continue
		} else if now.Sub(l.delayed[0].since) < l.timeout*5/4 || now.Sub(l.tookNewest) > 2*time.Second/minRate {
			i, l.tookNewest = len(l.delayed)-1, now
		}
		fd = l.delayed[i].fd
		l.delayed, l.starts = slices.Delete(l.delayed, i, i+1), l.starts-1
		return fd, true
	}
	total, _ := l.server.timeouts.of(netip.Addr{})
	return -1, len(l.delayed) > 0 || total >= manyTimeouts*l.cpus && l.busy()
}

func (l *pacedListener) closeIfGoneLocked(c bareConn) bool {
	if !hungUp(uintptr(c.fd)) {
		return false
	}
	l.server.timeouts.add(c.from)
	l.timeout = min(cmp.Or(l.timeout, time.Hour), time.Since(c.since))
	return c.close()
}

// adjustLocked sets the rate and the starts of a tick.
func (l *pacedListener) adjustLocked(elapsed time.Duration) {
	wasted := float64(l.server.timeouts.wasted.Swap(0)) / float64(l.cpus)
	if !l.busy() {
		wasted = 0
	}
	l.rate = min(max(l.rate*math.Exp(gain*(elapsed.Seconds()-wasted/wastedRate)), minRate), maxRate)
	l.starts = min(l.starts, 1) + l.rate*float64(l.cpus)*elapsed.Seconds()
}

// collect moves connections out of the kernel's backlog. A server that is at its limit makes room only
// for those that it has accepted, so they may exceed the limit by an eighth.
func (l *pacedListener) collect(listener, open int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, now := l.server, time.Now()
	elapsed, maxConns := min(now.Sub(l.collected), 8*paceTick), cmp.Or(s.maxConns, 1<<14)
	if now.Sub(l.collected) > time.Second { // pacing begins
		s.timeouts.wasted.Store(0)
		l.rate = firstRate
	}
	l.collected = now
	l.adjustLocked(elapsed)
	limit := max(maxConns-open, 1+maxConns/8)
	if now.Sub(l.swept) >= time.Second {
		l.swept, l.timeout = now, 0
		// Some clients keep a connection whose request has timed out. They must not lock other addresses out.
		if l.delayed = slices.DeleteFunc(l.delayed, l.closeIfGoneLocked); len(l.delayed) >= max(limit, maxConns/2) {
			l.delayed = slices.DeleteFunc(l.delayed, func(c bareConn) bool { return now.Sub(c.since) >= time.Second && c.close() })
		}
	}
	for n := maxRate * float64(l.cpus) * elapsed.Seconds(); n > 0 && len(l.delayed)+len(l.ready) < limit; n-- {
		fd, from, err := syscall.Accept4(listener, syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC)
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
