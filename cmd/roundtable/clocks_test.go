package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestResetVersionsEndsWithACleanPass(t *testing.T) {
	var passes atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" {
			return
		}
		response := `{"scanned":2}`
		switch {
		case r.URL.Path == "/replication/endless/reset-versions":
			response = `{"partitions":1}`
		case r.FormValue("from") != "+/8=":
			passes.Add(1)
			response = `{"scanned":3,"next":"+/8="}`
		case passes.Load() == 1:
			response = `{"scanned":2,"renewed":1,"yielded":{"us":1}}`
		}
		_, _ = io.WriteString(w, response)
	}))
	defer server.Close()
	var out strings.Builder
	_, err := resetVersions(t.Context(), server.URL, "t", &out, io.Discard)
	want := "t: 1 future versions came from us: run this command there too, unless you have\nt: reset 1 versions; checked 5 items, and none is in the future\n"
	if err != nil || passes.Load() != 2 || out.String() != want {
		t.Errorf("%d passes: %v, %q", passes.Load(), err, out.String())
	}
	if _, err := resetVersions(t.Context(), server.URL, "endless", io.Discard, io.Discard); err == nil {
		t.Error("success without a clean pass")
	}
}
