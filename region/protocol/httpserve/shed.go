package httpserve

import (
	"context"
	"time"
)

// shedGrace is how long Shutdown waits for the next request of a connection that was just in use.
const shedGrace = 500 * time.Millisecond

// Shed prepares for Shutdown: from now on, responses end their connections. Unlike closing an idle
// connection, that cannot cross a request. A new connection lasts for minLifetime, so that clients
// that come straight back do not need a TLS handshake for each request.
func (s *Server) Shed() { s.shedding.Store(true) }

// ShedWhile has the effect of Shed whenever is reports true. It must be called before Serve.
func (s *Server) ShedWhile(is func() bool) { s.shedWhile = is }

// sheds reports whether a response after Shed ends its connection.
func (s *Server) sheds(accepted time.Time) bool {
	if s.closing.Load() || time.Since(accepted) >= minLifetime {
		return true
	}
	s.keptAt.Store(time.Now().UnixNano())
	return false
}

// awaitLastRequests lets the clients that came back after Shed end their connections with a response, too.
func (s *Server) awaitLastRequests(ctx context.Context) {
	for s.open() > 0 && ctx.Err() == nil && time.Since(time.Unix(0, s.keptAt.Load())) < shedGrace {
		time.Sleep(shedGrace / 50)
	}
}
