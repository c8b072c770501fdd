package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestPurgeNeedsConfirmationAndContinues(t *testing.T) {
	var requests atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" {
			return
		}
		if got := r.Method + " " + r.RequestURI; got != "POST /purge/orders/stream?deleted=true&older-than=1h0m0s" {
			t.Errorf("unexpected request %s", got)
		}
		fmt.Fprintf(w, `{"records":5,"more":%v}`, requests.Add(1) < 3)
	}))
	defer node.Close()
	for flags, want := range map[string]string{
		"--stream": "add --yes",
		"--yes":    "specify --stream",
		"--stream --deleted --older-than 1h --yes": "orders stream: purged 15 records\n",
	} {
		var out strings.Builder
		cmd := purgeCommand()
		cmd.SetArgs(append(strings.Fields(flags), "orders", "--endpoint", node.URL))
		cmd.SetOut(&out)
		cmd.SetErr(io.Discard)
		err := cmd.ExecuteContext(t.Context())
		if got := fmt.Sprint(out.String(), err); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", flags, got, want)
		}
	}
}

func TestPurgeOnAnOlderNodeSuggestsAnUpgrade(t *testing.T) {
	node := httptest.NewServer(http.NotFoundHandler())
	defer node.Close()
	o := purgeOptions{endpoint: node.URL, stream: true, yes: true}
	if _, err := o.run(t.Context(), "orders", io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("got %v", err)
	}
}
