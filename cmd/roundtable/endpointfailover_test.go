package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestEndpointFailover(t *testing.T) {
	serve := func(h http.HandlerFunc) string {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		return s.URL
	}
	var reached atomic.Bool
	spare := func(readiness int) string {
		return serve(func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/readyz":
				w.WriteHeader(readiness)
			case "/healthz", "/metrics":
			default:
				reached.Store(true)
				w.WriteHeader(http.StatusBadRequest)
			}
		})
	}
	good, noQuorum, starting := spare(http.StatusOK), spare(http.StatusServiceUnavailable), serve(startingHandler("eu"))
	dead := serve(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	frozen := serve(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	diesOnChange := serve(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			panic(http.ErrAbortHandler)
		}
	})
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for name, c := range map[string]struct {
		command, endpoint string
		list              []string
		moves             bool
	}{
		"dead":             {"status", dead, []string{dead, starting, good}, true},
		"frozen":           {"upgrade hold", frozen, []string{frozen, good}, true},
		"starting":         {"verify", starting, []string{starting, good}, true},
		"no quorum":        {"status", starting, []string{starting, dead, noQuorum}, true},
		"all down":         {"status", dead, []string{dead, starting}, false},
		"maybe delivered":  {"upgrade hold", diesOnChange, []string{diesOnChange, good}, false},
		"about one node":   {"health", dead, []string{dead, good}, false},
		"typed":            {"status --endpoint " + dead, dead, []string{dead, good}, false},
		"typed alias":      {"status --endpoint-url " + dead, dead, []string{dead, good}, false},
		"another region's": {"status", dead, []string{starting, good}, false},
		"no list":          {"status", dead, nil, false},
		"invalid list":     {"status", dead, []string{dead, good, "/"}, false},
	} {
		t.Setenv("ROUNDTABLE_ENDPOINT", c.endpoint)
		t.Setenv(failoverVariable, strings.Join(c.list, ","))
		reached.Store(false)
		_, stderr, err := runCommand(t, c.command)
		if err == nil || reached.Load() != c.moves || strings.Contains(stderr, c.endpoint+" is out of service") != c.moves {
			t.Errorf("%s: reached another node: %v; %v\n%s", name, reached.Load(), err, stderr)
		}
	}

	t.Chdir(t.TempDir())
	t.Setenv("ROUNDTABLE_ENDPOINT_URL", dead)
	t.Setenv(failoverAPIVariable, dead+","+good)
	for command, moves := range map[string]bool{"compare": true, "copy": false} {
		_, stderr, err := runCommand(t, command+" orders")
		if err == nil || !strings.Contains(err.Error(), "--source is required") || strings.Contains(stderr, "using "+good) != moves {
			t.Errorf("%s: %v\n%s", command, err, stderr)
		}
	}
}
