package admin

import (
	"cmp"
	"io"
	"net/http"

	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// WithHealthChecks serves health checks on the API port, which is the only one that many load
// balancers and container definitions know. /ping and /shell are what setups written for
// DynamoDB Local poll before they send requests, so they report readiness.
func (s *Server) WithHealthChecks(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			switch r.URL.Path {
			case "/healthz":
				serveLiveness(w, r)
				return
			case trafficPath:
				if r.URL.Query().Has("table") { // it would reveal to any caller which tables exist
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

// serveReadiness serves /readyz. Load balancers are configured with ?strong=ignore, so that selects
// the traffic check unless ?check names another.
func (s *Server) serveReadiness(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Get("strong") == "ignore" {
		s.serveCheck(w, r, "traffic")
	} else {
		s.serveCheck(w, r, "restart")
	}
}

func (s *Server) serveCheck(w http.ResponseWriter, r *http.Request, defaultCheck string) {
	query := r.URL.Query()
	strong := cmp.Or(query.Get("strong"), "require")
	if strong != "require" && strong != "startup" && strong != "ignore" {
		http.Error(w, "strong must be require, startup or ignore", http.StatusBadRequest)
		return
	}
	var err error
	switch cmp.Or(query.Get("check"), defaultCheck) {
	case "restart":
		err = s.checkRestart(strong)
	case "traffic":
		err = cmp.Or(s.checkTraffic(true), s.checkDrained())
	case "kubernetes":
		err = s.checkPod(strong)
	default:
		http.Error(w, "check must be restart, traffic or kubernetes", http.StatusBadRequest)
		return
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_, _ = io.WriteString(w, "ok\n")
}

// checkRestart returns why the next node should not restart yet. Strong tables depend on other
// regions, so "ignore" leaves them out, and "startup" counts them only until the node has been ready once.
func (s *Server) checkRestart(strong string) error {
	if s.regionReady != nil && (strong == "ignore" || strong == "startup" && s.wasReady.Load()) {
		return s.check(s.regionReady)
	}
	err := s.notReady()
	if err == nil {
		s.wasReady.Store(true)
	}
	return err
}

// checkTraffic returns why the node should get no requests.
func (s *Server) checkTraffic(strong bool) error {
	if s.getsTraffic == nil {
		return s.checkRestart("ignore")
	}
	return s.check(func() error { return s.getsTraffic(strong) })
}

// checkDrained is for load balancers only. Kubernetes waits for every pod to be ready, even a drained one.
func (s *Server) checkDrained() error {
	if s.drained != nil && s.drained() {
		return errDraining
	}
	return nil
}

// checkPod combines both checks, because a pod has only one readiness.
func (s *Server) checkPod(strong string) error {
	if err := s.checkTraffic(strong != "ignore"); err != nil {
		return err
	}
	if s.podReady == nil || strong == "require" {
		return s.checkRestart(strong)
	}
	return s.podReady(s.checkRestart(strong))
}

const trafficPath = "/readyz/traffic"

// serveTrafficReadiness is serveReadiness for whatever chooses between regions.
func (s *Server) serveTrafficReadiness(w http.ResponseWriter, r *http.Request) {
	if s.trafficReady != nil {
		if err := s.trafficReady(r); err != nil {
			opsguard.Refuse(w, err, http.StatusBadRequest)
			return
		}
	}
	if err := s.checkDrained(); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	s.serveCheck(w, r, "restart") // another region can help with a fault that all nodes here share
}

// Preferred reports whether other regions should forward to this node rather than to another.
func (s *Server) Preferred() bool { return s.checkTraffic(true) == nil }
