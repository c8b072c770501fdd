package httpserve

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

// MaxConns limits the connections. At the limit a new one waits, and those after it wait in the
// operating system. It replaces one that has been idle for minIdle, or one that is ended by a response
// with "Connection: close". MaxConns must be called before Serve; 0 is no limit.
func (s *Server) MaxConns(n int) { s.maxConns = n }

const (
	// minIdle is how long a connection must have been silent to be closed without notice. A request
	// may be on its way on one that was used more recently.
	minIdle = 5 * time.Second
	// minLifetime limits how often a client has to reconnect while others wait.
	minLifetime = time.Second
	// recheckIdle is how often a waiting connection looks for an idle one.
	recheckIdle = 100 * time.Millisecond
)

// compared is how many idle connections are sampled to find one that has been idle for long.
const compared = 64

// awaitCapacity waits until the limit allows another connection. It reports false if the server is closing.
func (s *Server) awaitCapacity() bool {
	if s.maxConns <= 0 {
		return true
	}
	hasCapacity := func() bool { return s.open() < s.maxConns || s.closeSilent() }
	if hasCapacity() {
		return true
	}
	s.waited.Add(1)
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	recheck := time.NewTicker(recheckIdle)
	defer recheck.Stop()
	for !hasCapacity() {
		select {
		case <-s.room:
		case <-recheck.C:
		case <-s.closed:
			return false
		}
	}
	return true
}

func (s *Server) open() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.conns) + s.lent.open()
}

// mustYield reports whether a connection should end with its response, because another waits or the server sheds.
func (s *Server) mustYield(accepted time.Time) bool {
	if s.shedding.Load() || s.shedWhile != nil && s.shedWhile() {
		return s.sheds(accepted)
	}
	return s.waiting.Load() > 0 && time.Since(accepted) >= minLifetime
}

// lentAtKey is the context key of the time at which net/http got a connection.
type lentAtKey struct{}

func withLentAt(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, lentAtKey{}, time.Now())
}

// serveLent handles a request of net/http. In HTTP/2, the header causes a graceful GOAWAY.
func (s *Server) serveLent(w http.ResponseWriter, r *http.Request) {
	if at, _ := r.Context().Value(lentAtKey{}).(time.Time); s.mustYield(at) {
		w.Header().Set("Connection", "close")
	}
	s.handler.ServeHTTP(w, r)
	if r.Context().Err() != nil && r.ProtoMajor == 1 {
		s.timeouts.addWasted(r.RemoteAddr)
	}
}

// signalCapacity wakes makeRoom.
func (s *Server) signalCapacity() {
	if s.waiting.Load() > 0 {
		select {
		case s.room <- struct{}{}:
		default:
		}
	}
}

// closeSilent closes a connection that has been idle for minIdle. It reports false if there is none.
func (s *Server) closeSilent() bool {
	for {
		c, since := s.silent()
		lent, lentSince := s.lent.silent()
		switch {
		case lent != nil && time.Since(lentSince) >= minIdle && (c == nil || lentSince.Before(since)):
			s.lent.forget(lent)
			_ = lent.Close()
			return true
		case c == nil || time.Since(since) < minIdle:
			return false
		}
		if c.state.CompareAndSwap(idle, retired) || c.state.CompareAndSwap(fresh, retired) {
			_ = c.rwc.Close()
			return true
		}
	}
}

// silent returns the connection that has been idle longest among a sample.
func (s *Server) silent() (longest *conn, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := 0
	for c := range s.mu.conns {
		if state := c.state.Load(); state != idle && state != fresh {
			continue
		}
		if at := time.Unix(0, c.since.Load()); longest == nil || at.Before(since) {
			longest, since = c, at
		}
		if seen++; seen == compared {
			break
		}
	}
	return longest, since
}

// waiting tracks the idle connections that net/http owns, and since when each has been idle.
type waiting struct {
	mu    sync.Mutex
	since map[net.Conn]time.Time
}

func (w *waiting) changed(c net.Conn, state http.ConnState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch state {
	case http.StateNew, http.StateIdle:
		if w.since == nil {
			w.since = make(map[net.Conn]time.Time)
		}
		w.since[c] = time.Now()
	default:
		delete(w.since, c)
	}
}

func (w *waiting) forget(c net.Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.since, c)
}

func (w *waiting) silent() (longest net.Conn, since time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := 0
	for c, at := range w.since {
		if longest == nil || at.Before(since) {
			longest, since = c, at
		}
		if seen++; seen == compared {
			break
		}
	}
	return longest, since
}
