package httpserve

import (
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// Pace returns a listener for Serve that delays new connections from the addresses of clients that time out,
// while the CPUs are busy. Such clients reconnect, which costs about as much as a request, so an overload would
// sustain itself. l must not have TLS yet, and busy must not block. Only TCP on Linux is paced.
func (s *Server) Pace(l net.Listener, cpus int, busy func() bool) net.Listener {
	return s.paced(l, cpus, busy)
}

// timeouts counts the clients that have closed their connection before the response, by address. The counts
// halve every second. It is safe for concurrent use.
type timeouts struct {
	// wasted counts those whose connection had been started, and does not decay.
	wasted atomic.Int64

	mu     sync.Mutex
	counts map[netip.Addr]int
	total  int
	halved time.Time
}

func (t *timeouts) lockAndDecay() {
	t.mu.Lock()
	if seconds := time.Since(t.halved) / time.Second; seconds > 0 {
		old := t.counts
		t.counts, t.total, t.halved = map[netip.Addr]int{}, 0, time.Now()
		for addr, n := range old {
			if n >>= seconds; n > 0 {
				t.counts[addr], t.total = n, t.total+n
			}
		}
	}
}

func (t *timeouts) add(from netip.Addr) {
	t.lockAndDecay()
	defer t.mu.Unlock()
	t.counts[from.WithZone("")]++
	t.total++
}

// addWasted takes an http.Request.RemoteAddr.
func (t *timeouts) addWasted(remote string) {
	t.wasted.Add(1)
	if from, err := netip.ParseAddrPort(remote); err == nil {
		t.add(from.Addr())
	}
}

// of returns the total, and whether an address has at least half of the mean.
func (t *timeouts) of(addr netip.Addr) (total int, large bool) {
	t.lockAndDecay()
	defer t.mu.Unlock()
	return t.total, 2*t.counts[addr]*len(t.counts) > t.total
}
