package opsguard

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth/audit"
)

func TestMetricsToken(t *testing.T) {
	const first, second = "0123456789abcdef", "fedcba9876543210"
	path := filepath.Join(t.TempDir(), "token")
	write := func(text string) { must.Succeed(t, os.WriteFile(path, []byte(text), 0o600)) }
	for _, text := range []string{"", "\n", "short", first + " " + second, first + "\n" + second} {
		write(text)
		if _, err := ReadToken(path); err == nil {
			t.Errorf("accepted %q", text)
		}
	}
	write(first + "\r\n")
	token, audited := must.Get(ReadToken(path)), 0
	route := func(pattern string, class Class) Route {
		return Route{
			Pattern: pattern, Class: class, Action: "Read", Resource: func(*http.Request) string { return "cluster" },
			Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
		}
	}
	routes := []Route{route("/metrics", Metrics), route("/status", Filtered), route("/jobs", Operator)}
	o := Options{ChecksCredentials: true, MetricsToken: token, Audit: func(audit.Event) { audited++ }}
	expect := func(path, token string, want bool) {
		t.Helper()
		r, w, before := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder(), audited
		r.Header.Set("Authorization", "Bearer "+token)
		if must.Get(New(o, routes)).ServeHTTP(w, r); (w.Code == http.StatusOK) != want || (audited == before) != want {
			t.Errorf("%s with %q: %d, with %d audit events", path, token, w.Code, audited-before)
		}
	}
	expect("/metrics", first, true)
	expect("/metrics", second, false)
	expect("/metrics", "", false)
	expect("/status", first, false)
	expect("/jobs", first, false)

	write("")
	if token.Refresh() != nil || token.Refresh() == nil || token.Refresh() != nil || token.Reload() == nil {
		t.Error("an empty file must be reported by the second Refresh, and by Reload")
	}
	expect("/metrics", "", false)
	write(second)
	must.Succeed(t, token.Refresh())
	expect("/metrics", first, true)
	must.Succeed(t, token.Refresh())
	expect("/metrics", first, false)
	expect("/metrics", second, true)

	o.ChecksCredentials = false
	expect("/metrics", first, false)
	o.MetricsToken = nil
	expect("/metrics", "", true)
	expect("/status", "", true)
	o.ChecksCredentials = true
	expect("/metrics", "", false)
}
