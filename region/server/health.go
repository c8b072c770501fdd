package server

import (
	"io"
	"net/http"

	"github.com/roundtabledb/roundtable/region/internal/route"
)

// withHealthChecks answers health checks on the API port, which is the only one that many load
// balancers and container definitions know. /ping and /shell are what setups written for
// DynamoDB Local poll before they send requests, so they report readiness.
func (s *Server) withHealthChecks(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			switch r.URL.Path {
			case "/healthz":
				serveLiveness(w, r)
				return
			case trafficPath:
				if r.URL.Query().Has("table") { // it would tell anybody which tables exist
					http.Error(w, "table is accepted only on the operations port", http.StatusBadRequest)
				} else {
					s.serveTrafficReadiness(w, r)
				}
				return
			case "/readyz", "/ping", "/shell", "/shell/":
				s.serveReadiness(w, r)
				return
			}
		}
		api.ServeHTTP(w, r)
	})
}

func serveLiveness(w http.ResponseWriter, _ *http.Request) {
	_, _ = io.WriteString(w, "ok\n")
}

// serveReadiness answers /readyz. Strong tables depend on other regions, and a load balancer that
// dropped every node of an isolated region would stop its other tables, too. So ?strong=ignore
// leaves them out, and ?strong=startup counts them only until the node has been ready once, which
// is enough to pace a rolling restart.
func (s *Server) serveReadiness(w http.ResponseWriter, r *http.Request) {
	var strong bool
	switch r.URL.Query().Get("strong") {
	case "", "require":
		strong = true
	case "startup":
		strong = !s.wasReady.Load()
	case "ignore":
	default:
		http.Error(w, "strong must be require, startup or ignore", http.StatusBadRequest)
		return
	}
	ready := s.ready
	if !strong && s.regionReady != nil {
		ready = s.regionReady
	}
	if err := s.check(ready); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	if strong {
		s.wasReady.Store(true)
	}
	_, _ = io.WriteString(w, "ok\n")
}

const trafficPath = "/readyz/traffic"

// serveTrafficReadiness is serveReadiness for whatever chooses between regions.
func (s *Server) serveTrafficReadiness(w http.ResponseWriter, r *http.Request) {
	if s.trafficReady != nil {
		if err := s.trafficReady(r); err != nil {
			route.Refuse(w, err, http.StatusBadRequest)
			return
		}
	}
	s.serveReadiness(w, r)
}
