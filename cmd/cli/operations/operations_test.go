package operations

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

var announce = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set(opsguard.RegionHeader, "eu") })

func TestDiscover(t *testing.T) {
	node, secure, other := httptest.NewServer(announce), httptest.NewTLSServer(announce), httptest.NewServer(http.NotFoundHandler())
	second := httptest.NewServer(announce)
	for _, s := range []*httptest.Server{node, secure, other, second} {
		t.Cleanup(s.Close)
	}
	for i, tt := range []struct {
		serve, dev *httptest.Server
		prefer     Preference
		want       string
	}{
		{node, other, Unambiguous, node.URL},
		{other, node, Unambiguous, node.URL},
		{secure, secure, PreferDev, secure.URL},
		{other, second, PreferServe, second.URL},
		{node, second, PreferServe, node.URL},
		{node, second, PreferDev, second.URL},
		{second, node, Unambiguous, ""},
		{secure, node, Unambiguous, ""},
	} {
		got, err := Local{tt.serve.Listener.Addr().String(), tt.dev.Listener.Addr().String()}.Discover(t.Context(), tt.prefer)
		if got != tt.want || (err != nil) != (tt.want == "") {
			t.Errorf("case %d: %q, %v; want %q", i, got, err, tt.want)
		}
	}
}

func TestLoopbackWithCertificateForPublicHost(t *testing.T) {
	dir := t.TempDir()
	authority, err := certs.OpenCA(dir, "shop")
	must.Succeed(t, err)
	leaf, key, err := authority.Issue(dir, "eu", "shop", []string{"db.example.com"}, time.Hour)
	must.Succeed(t, err)
	pair, err := tls.LoadX509KeyPair(leaf, key)
	must.Succeed(t, err)
	node := httptest.NewUnstartedServer(announce)
	node.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	node.StartTLS()
	defer node.Close()
	ca := filepath.Join(dir, "ca.pem")
	for trust, want := range map[Trust]bool{{}: false, {ca, ""}: true, {leaf, ""}: true, {key, ""}: false, {ca, "db.example.com"}: true, {ca, "other.example.com"}: false} {
		if _, err := Call(WithTrust(t.Context(), trust), http.MethodGet, node.URL, "/readyz"); (err == nil) != want {
			t.Errorf("%+v: %v", trust, err)
		}
	}
	t.Setenv("AWS_CA_BUNDLE", ca)
	_, err = Call(t.Context(), http.MethodGet, node.URL, "/readyz")
	must.Succeed(t, err)
}

func TestSigning(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	const profile = "[ops]\naws_access_key_id = id\naws_secret_access_key = secret\n"
	must.Succeed(t, os.WriteFile(file, []byte(profile), 0o600))
	verifier, err := auth.New(auth.Options{File: file, Region: "eu"})
	must.Succeed(t, err)
	must.Succeed(t, os.WriteFile(file, []byte(profile+"[broken]\n?\n"), 0o600))
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		announce(w, r)
		if _, err := verifier.VerifyFor(opsguard.Service, r, nil); err != nil && strings.HasPrefix(r.URL.Path, "/nodes/") {
			http.Error(w, err.Error(), http.StatusForbidden)
		}
	}))
	defer node.Close()
	for name, value := range map[string]string{"AWS_SHARED_CREDENTIALS_FILE": file, "AWS_CONFIG_FILE": file, "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "", "AWS_REGION": "us"} {
		t.Setenv(name, value)
	}
	for _, tt := range []struct {
		id, profile string
		want        bool
	}{{"id", "broken", true}, {"", "ops", true}, {"", "broken", false}, {"unrelated", "ops", false}} {
		t.Setenv("AWS_ACCESS_KEY_ID", tt.id)
		t.Setenv("AWS_PROFILE", tt.profile)
		if _, err := Call(t.Context(), http.MethodPost, node.URL, "/nodes/a%2Cb/drain?fewer-peers&from=%2B%2F"); (err == nil) != tt.want {
			t.Errorf("%+v: %v", tt, err)
		}
		_, err := Call(t.Context(), http.MethodPost, node.URL, "/local")
		must.Succeed(t, err)
	}
}
