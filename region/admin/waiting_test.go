package admin

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Requests to a starting node first wait briefly, then fail fast with the reason, and succeed once the node is
// ready.
func TestClientsOfANodeThatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{opened: make(chan struct{}), ready: func() error { return errors.New("two nodes are missing") }}
		h := s.UntilOpen(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) }))
		call := func() *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", nil))
			return w
		}
		for _, timeout := range []time.Duration{startTime, 0} {
			begin := time.Now()
			w := call()
			if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "two nodes are missing") || w.Header().Get("Connection") != "close" {
				t.Errorf("answered %d %v %s", w.Code, w.Header(), w.Body)
			}
			if took := time.Since(begin); took != timeout {
				t.Errorf("answered after %v, not %v", took, timeout)
			}
		}
		s.Open()
		if w := call(); w.Code != http.StatusOK {
			t.Errorf("answered %d when open", w.Code)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		s := &Server{opened: make(chan struct{})}
		h := s.UntilOpen(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) }))
		time.AfterFunc(startTime/2, s.Open)
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", nil)); w.Code != http.StatusOK {
			t.Errorf("a client of a node that starts soon is answered %d", w.Code)
		}
	})
}

func TestWaitingNodeAnswersInTheClientsProtocol(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, "/service/GraniteServiceVersion20100801/operation/ListMetrics", nil)
	r.Header.Set("Smithy-Protocol", "rpc-v2-cbor")
	w := httptest.NewRecorder()
	(&Server{opened: make(chan struct{})}).refuse(w, r)
	if w.Code != http.StatusServiceUnavailable || w.Header().Get("Content-Type") != "application/cbor" || !strings.HasPrefix(w.Body.String(), "\xa2") {
		t.Errorf("answered %d %v %q", w.Code, w.Header(), w.Body)
	}
}
