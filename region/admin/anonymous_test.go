package admin

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
)

func TestOnlyHealthChecksAreAnonymous(t *testing.T) {
	users := filepath.Join(t.TempDir(), "users")
	must.Succeed(t, os.WriteFile(users, []byte(operatorUsers), 0o600))
	o := withEveryRoute()
	o.Sessions, o.Telemetry = must.Get(auth.New(auth.Options{File: users, Region: "eu"})), must.Get(telemetry.New(telemetry.Options{}))
	defer o.Telemetry.Close()
	o.RemoteOperators = true
	var anonymous []string
	for _, route := range new(Server).routes(o) {
		method, path, _ := strings.Cut(route.Pattern, " ")
		for _, peer := range []string{"127.0.0.1:1", "192.0.2.1:1"} {
			r := httptest.NewRequest(method, "http://localhost:8080"+path, nil)
			if r.RemoteAddr = peer; serveOperator(t, o, r).Code != http.StatusForbidden {
				anonymous = append(anonymous, path)
			}
		}
	}
	if want := []string{"/healthz", "/readyz", trafficPath}; !slices.Equal(slices.Compact(anonymous), want) {
		t.Errorf("anybody may call %v, want %v", anonymous, want)
	}

	o.Routes = []opsguard.Route{{Pattern: "GET /feature", Class: opsguard.Public, Handler: http.NotFoundHandler()}}
	if _, err := new(Server).operationsHandler(o); err == nil {
		t.Error("a feature added a public route")
	}
}

func TestTrafficCheckOfATableNeedsTheToken(t *testing.T) {
	const token = "0123456789abcdef0123456789abcdef"
	users, tokenFile := filepath.Join(t.TempDir(), "users"), filepath.Join(t.TempDir(), "token")
	must.Succeed(t, os.WriteFile(users, []byte(operatorUsers), 0o600))
	must.Succeed(t, os.WriteFile(tokenFile, []byte(token), 0o600))
	open := Options{MetricsToken: must.Get(opsguard.ReadToken(tokenFile))}
	checking := open
	checking.Sessions = must.Get(auth.New(auth.Options{File: users, Region: "eu"}))
	for i, c := range []struct {
		o             Options
		query, bearer string
		refused       bool
	}{
		{checking, "?max-staleness=30s", "", false},
		{checking, "?table=orders", "", true},
		{checking, "?t%61ble=orders", "", true},
		{checking, "?table=orders", "Bearer wrong", true},
		{checking, "?table=orders", "Bearer " + token, false},
		{open, "?table=orders", "", false},
	} {
		r := httptest.NewRequest(http.MethodGet, trafficPath+c.query, nil)
		r.Header.Set("Authorization", c.bearer)
		if w := serveOperator(t, c.o, r); (w.Code == http.StatusForbidden) != c.refused || c.refused && !strings.Contains(w.Body.String(), "metrics-token-file") {
			t.Errorf("case %d: %d %s", i, w.Code, w.Body)
		}
	}
}
