package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestPolicyRemove(t *testing.T) {
	for args, want := range map[string]string{
		"orders":                 "",
		"orders --yes --stream=": "",
		"orders --yes":           "/policies/orders/remove",
		"orders --yes --stream 2026-01-31T12:00:00.000": "/policies/orders/stream/2026-01-31T12:00:00.000/remove",
	} {
		var posted atomic.Value
		posted.Store("")
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				posted.Store(r.URL.Path)
			}
			w.WriteHeader(http.StatusNoContent)
		}))
		cmd := root(nil)
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		cmd.SetArgs(strings.Fields("policy remove --endpoint " + node.URL + " " + args))
		err := cmd.ExecuteContext(t.Context())
		node.Close()
		if posted.Load() != want || (err == nil) != (want != "") {
			t.Errorf("%s: posted %q, want %q: %v", args, posted.Load(), want, err)
		}
	}
}
