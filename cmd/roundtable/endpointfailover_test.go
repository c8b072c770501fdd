package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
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
}

// A checkpoint names the profile's first node, whichever node the copy uses.
func TestCopyKeepsItsCheckpointAtAnotherNode(t *testing.T) {
	dead := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer dead.Close()
	// An API port of a region without a majority.
	spare := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, `{"Table":{"TableName":"orders","TableStatus":"ACTIVE","KeySchema":[{"AttributeName":"k","KeyType":"HASH"}],
			"AttributeDefinitions":[{"AttributeName":"k","AttributeType":"S"}]}}`)
	}))
	defer spare.Close()
	t.Chdir(t.TempDir())
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("ROUNDTABLE_ENDPOINT_URL", dead.URL)
	t.Setenv(failoverAPIVariable, dead.URL+","+spare.URL)
	checkpoint := fmt.Sprintf(`{"version":2,"segments":[{}],"completed":"orders at %s to orders at %s"}`, spare.URL, dead.URL)
	must.Succeed(t, os.WriteFile("copy.json", []byte(checkpoint), 0o600))
	_, stderr, err := runCommand(t, "copy orders --checkpoint copy.json --source "+spare.URL)
	if err == nil || !strings.Contains(err.Error(), "this copy was cut over") || !strings.Contains(stderr, "using "+spare.URL) {
		t.Errorf("%v\n%s", err, stderr)
	}
}
