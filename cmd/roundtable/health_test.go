package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestHealthCanIgnoreStrongTables(t *testing.T) {
	isolated := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("strong") != "ignore" {
			http.Error(w, "no leader", http.StatusServiceUnavailable)
		}
	}))
	defer isolated.Close()
	for flags, want := range map[string]string{"": "no leader", "--strong ignore": "", "--strong off": "must be require"} {
		cmd := healthCommand()
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetArgs(append(strings.Fields(flags), "--endpoint", isolated.URL))
		if err := cmd.ExecuteContext(t.Context()); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("health %s: got %v, want %q", flags, err, want)
		}
	}
}
