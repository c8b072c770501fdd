package admin

import (
	"net/http"
	"time"

	"github.com/roundtabledb/roundtable/region/multiregion/routing"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// startTime is how long a starting node delays requests instead of refusing them.
const startTime = 2 * time.Second

// UntilOpen handles requests in place of h until the server is open. A node that waits for other nodes responds
// with what it is waiting for, in an error that SDKs retry.
func (s *Server) UntilOpen(h http.Handler) http.Handler {
	giveUp := time.Now().Add(startTime)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-s.opened:
			h.ServeHTTP(w, r)
			return
		default:
		}
		timer := time.NewTimer(time.Until(giveUp))
		defer timer.Stop()
		select {
		case <-s.opened:
			h.ServeHTTP(w, r)
		case <-timer.C:
			s.refuse(w, r)
		case <-r.Context().Done():
			s.refuse(w, r)
		}
	})
}

// refuse responds with the reason why the node is not ready. It closes the connection, so that a load balancer
// sends the client to another node.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request) {
	reason := "starting"
	if err := s.notReady(); err != nil {
		reason = err.Error()
	}
	w.Header().Set("Connection", "close")
	routing.WriteException(w, r, &awsjson.Exception{Status: http.StatusServiceUnavailable, Name: "ServiceUnavailable", Message: "The node is not ready: " + reason})
}
