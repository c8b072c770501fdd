package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestRemoveWhenTheAskedNodeExits(t *testing.T) {
	for _, id := range []string{"self", "other"} {
		var accepted atomic.Bool
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if accepted.Load() {
				panic(http.ErrAbortHandler)
			}
			accepted.Store(r.Method == http.MethodPost)
			_, _ = io.WriteString(w, `{"region":"eu","node":"self"}`)
		}))
		var out strings.Builder
		_, err := runNodeChange(t.Context(), &out, node.URL, "", id, "remove", "has left", false)
		node.Close()
		if want := id == "self"; (err == nil) != want || strings.Contains(out.String(), "accepted its removal") != want {
			t.Errorf("%s: %q, %v", id, out.String(), err)
		}
	}
}
