package server

import (
	"io"
	"net/http"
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

func (s *Server) serveReadiness(w http.ResponseWriter, _ *http.Request) {
	if err := s.notReady(); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_, _ = io.WriteString(w, "ok\n")
}
