package opsguard

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func savedKey(t *testing.T, address, dir string) *LocalKey {
	t.Helper()
	key := must.Get(NewLocalKey(address, dir))
	must.Succeed(t, key.Save())
	return key
}

func TestLocalCallerNeedsTheKey(t *testing.T) {
	dir := t.TempDir()
	previous, key := savedKey(t, "[::]:8080", dir), savedKey(t, "[::]:8080", dir)
	var last audit.Event
	guard := must.Get(New(Options{
		ChecksCredentials: true, RemoteOperators: true, LocalKey: key, Audit: func(e audit.Event) { last = e },
		Authenticate: func(_ string, r *http.Request, _ []byte) (*policy.Principal, error) {
			if r.Header.Get("Authorization") == "app" {
				return &policy.Principal{ARN: "app"}, nil
			}
			return &policy.Principal{Key: "unrelated"}, errors.New("unknown key")
		},
		Authorize: func(*awsjson.Request, string, string) error { return errors.New("denied") },
	}, []Route{{
		Pattern: "/", Class: Operator, Action: "Change", Resource: func(*http.Request) string { return "cluster" },
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }),
	}}))
	body := strings.Repeat("x", 2*maxBody)
	for name, tt := range map[string]struct {
		key    *LocalKey
		edit   func(*http.Request)
		caller string // empty for a refusal
	}{
		"with the key":      {key: must.Get(ReadLocalKey(key.path, netip.MustParseAddrPort("127.0.0.1:8080"))), caller: LocalPrincipal},
		"unrelated AWS key": {key, func(r *http.Request) { r.Header.Set("Authorization", "other") }, LocalPrincipal},
		"without the key":   {},
		"previous start":    {key: previous},
		"another machine":   {key: key, edit: func(r *http.Request) { r.RemoteAddr = "192.0.2.1:1" }},
		"proxied":           {key: key, edit: func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.1") }},
		"changed method":    {key: key, edit: func(r *http.Request) { r.Method = http.MethodPut }},
		"changed path":      {key: key, edit: func(r *http.Request) { r.URL.Path = "/b" }},
		"changed query":     {key: key, edit: func(r *http.Request) { r.URL.RawQuery = "force" }},
		"changed body":      {key: key, edit: func(r *http.Request) { r.Body = http.NoBody }},
	} {
		r, w := httptest.NewRequest(http.MethodPost, "http://localhost:8080/a", strings.NewReader(body)), httptest.NewRecorder()
		if r.RemoteAddr = "127.0.0.1:1"; tt.key != nil {
			tt.key.Prove(r, []byte(body))
		}
		if tt.edit != nil {
			tt.edit(r)
		}
		guard.ServeHTTP(w, r)
		if tt.caller == "" && (w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "as root or the node's user")) ||
			tt.caller != "" && w.Body.String() != body || last.Principal != tt.caller || last.AccessKey != "" {
			t.Errorf("%s: %d %.200s, audited as %+v", name, w.Code, w.Body, last)
		}
		if named := w.Header().Get(KeyFileHeader) != ""; named != IsLocal(r) {
			t.Errorf("%s: the key file is named: %t", name, named)
		}
	}

	r, w := httptest.NewRequest(http.MethodPost, "http://localhost:8080/a", nil), httptest.NewRecorder()
	r.RemoteAddr = "127.0.0.1:1"
	r.Header.Set("Authorization", "app")
	key.Prove(r, nil)
	if guard.ServeHTTP(w, r); w.Code != http.StatusOK || last.Principal != "app" {
		t.Errorf("with access keys too: %d, audited as %+v", w.Code, last)
	}
}

func TestKeyFitsOnlyItsListener(t *testing.T) {
	for addresses, want := range map[[2]string]bool{
		{"[::]:8080", "127.0.0.1:8080"}:      true,
		{"[::]:8080", "[::1]:8080"}:          true,
		{"0.0.0.0:8080", "127.0.0.2:8080"}:   true,
		{"127.0.0.1:8080", "127.0.0.1:8080"}: true,
		{"[::]:8080", "127.0.0.1:8000"}:      false,
		{"[::]:8080", "192.0.2.1:8080"}:      false,
		{"0.0.0.0:8080", "[::1]:8080"}:       false,
		{"127.0.0.1:8080", "127.0.0.2:8080"}: false,
		{"127.0.0.1:8080", "[::1]:8080"}:     false,
	} {
		if _, err := ReadLocalKey(savedKey(t, addresses[0], t.TempDir()).path, netip.MustParseAddrPort(addresses[1])); (err == nil) != want {
			t.Errorf("%v: %v", addresses, err)
		}
	}
}

func TestKeyFile(t *testing.T) {
	at := netip.MustParseAddrPort("127.0.0.1:8080")
	key, other := savedKey(t, at.String(), t.TempDir()), filepath.Join(t.TempDir(), "credentials")
	must.Succeed(t, os.WriteFile(other, must.Get(os.ReadFile(key.path)), 0o600))
	if _, err := ReadLocalKey(other, at); err == nil {
		t.Error("read a file with another name")
	}
	for name, spoil := range map[string]func() error{
		"deleted": func() error { return os.Remove(key.path) },
		"other":   func() error { return os.WriteFile(key.path, []byte("user 127.0.0.1:8080 password"), 0o600) },
		"link":    func() error { return errors.Join(os.Remove(key.path), os.Symlink(other, key.path)) },
	} {
		must.Succeed(t, spoil())
		if _, err := ReadLocalKey(key.path, at); err == nil || strings.Contains(err.Error(), "password") {
			t.Errorf("%s: %v", name, err)
		}
		must.Succeed(t, key.Save())
		if must.Get(ReadLocalKey(key.path, at)).secret != key.secret || must.Get(os.Lstat(key.path)).Mode() != 0o600 {
			t.Errorf("%s: the file was not restored", name)
		}
	}
}
