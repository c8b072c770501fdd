package admin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/replication/antientropy"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const operatorUsers = `{"Users": {
	"ops": {"AccessKeys": [{"AccessKeyId": "ops", "SecretAccessKey": "secret"}], "Policies": [{"Version": "2012-10-17", "Statement": [
		{"Effect": "Allow", "Action": "roundtable:*", "Resource": "*"},
		{"Effect": "Deny", "Action": "roundtable:ReadConflicts", "Resource": "arn:aws:dynamodb:us:*:table/orders"}]}]},
	"app": {"AccessKeys": [{"AccessKeyId": "app", "SecretAccessKey": "secret"}], "Policies": [{"Version": "2012-10-17", "Statement":
		{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}}]}}}`

// serveOperator serves r as the shared port of dev does.
func serveOperator(t *testing.T, o Options, r *http.Request) *httptest.ResponseRecorder {
	t.Helper()
	o.Region, o.Now = "eu", time.Now
	s := &Server{log: slog.New(slog.DiscardHandler)}
	var err error
	s.guard, err = s.operationsHandler(o)
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	s.WithRoutes(http.NotFoundHandler()).ServeHTTP(w, r)
	return w
}

func TestOperatorAccess(t *testing.T) {
	users, events := filepath.Join(t.TempDir(), "users"), filepath.Join(t.TempDir(), "audit")
	written := os.WriteFile(users, []byte(operatorUsers), 0o600)
	log, opened := audit.Open(events, slog.Default())
	if err := errors.Join(written, opened); err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	o := Options{Store: apitest.New(t), Audit: log, Conflicts: func(context.Context, *catalog.Table, string, string) (link.Journal, error) {
		return link.Journal{}, nil
	}}
	o.LocalKey = must.Get(opsguard.NewLocalKey("[::1]:8080", ""))
	for name, tt := range map[string]struct {
		local, anyKey, want bool
		user, query         string
		edit                func(*http.Request)
	}{
		"local":                {local: true, want: true},
		"local, without key":   {local: true, edit: func(r *http.Request) { r.Header.Del(opsguard.ProofHeader) }},
		"local, any key":       {local: true, anyKey: true, want: true, edit: func(r *http.Request) { r.Header.Del(opsguard.ProofHeader) }},
		"local, unrelated key": {local: true, user: "other", want: true},
		"foreign host":         {local: true, edit: func(r *http.Request) { r.Host = "localhost.example" }},
		"cross-site":           {local: true, edit: func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }},
		"proxied":              {local: true, edit: func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.1") }},
		"unsigned":             {},
		"signed":               {user: "ops", want: true},
		"any credentials":      {user: "ops", anyKey: true},
		"no action":            {user: "app"},
		"denied region":        {user: "ops", query: "?region=us"},
		"repeated parameter":   {user: "ops", query: "?region=eu&region=us"},
		"changed method":       {user: "ops", edit: func(r *http.Request) { r.Method = http.MethodHead }},
		"changed path":         {user: "ops", edit: func(r *http.Request) { r.URL.Path += "2" }},
		"changed query":        {user: "ops", edit: func(r *http.Request) { r.URL.RawQuery = "from=1" }},
		"changed body":         {user: "ops", edit: func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader("x")) }},
	} {
		var err error
		o.Sessions, err = auth.New(auth.Options{File: users, Region: "eu", AcceptAny: tt.anyKey})
		r := httptest.NewRequest(http.MethodGet, "http://localhost:8080/conflicts/orders"+tt.query, nil)
		if err == nil && tt.user != "" {
			key := aws.Credentials{AccessKeyID: tt.user, SecretAccessKey: "secret"}
			err = v4.NewSigner().SignHTTP(t.Context(), key, r, fmt.Sprintf("%x", sha256.Sum256(nil)), "roundtable", "eu", time.Now())
		}
		if err != nil {
			t.Fatal(err)
		}
		if tt.local {
			r.RemoteAddr = "[::1]:1"
			o.LocalKey.Prove(r, nil)
		}
		if tt.edit != nil {
			tt.edit(r)
		}
		if w := serveOperator(t, o, r); (w.Code != http.StatusForbidden) != tt.want {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
	}
	if lines, err := os.ReadFile(events); err != nil || !bytes.Contains(lines, []byte(`user/ops","accessKey":"ops","source":"192.0.2.1","operation":"GET /conflicts/orders"`)) {
		t.Errorf("audit log: %s, %v", lines, err)
	}
}

func TestOperatorAccessByTableTags(t *testing.T) {
	users := filepath.Join(t.TempDir(), "users")
	err := os.WriteFile(users, []byte(`{"Users": {"ops": {"AccessKeys": [{"AccessKeyId": "ops", "SecretAccessKey": "secret"}], "Policies": [{"Statement":
		{"Effect": "Allow", "Action": "roundtable:*", "Resource": "*", "Condition": {"StringEquals": {"aws:ResourceTag/team": "shop"}}}}]}}}`), 0o600)
	verifier, opened := auth.New(auth.Options{File: users, Region: "eu"})
	if err := errors.Join(err, opened); err != nil {
		t.Fatal(err)
	}
	store := apitest.New(t)
	for name, team := range map[string]string{"orders": "shop", "salaries": "staff"} {
		table := schema.Table{Name: name, Partition: schema.KeyAttribute{Name: "pk", Kind: item.S}, Tags: map[string]string{"team": team}}
		if _, err := store.CreateTable(t.Context(), table, nil); err != nil {
			t.Fatal(err)
		}
	}
	o := Options{Store: store, Tables: store, Sessions: verifier, Conflicts: func(context.Context, *catalog.Table, string, string) (link.Journal, error) {
		return link.Journal{}, nil
	}}
	for path, allowed := range map[string]bool{"orders": true, "salaries": false, "missing": false, "orders?region=us": false} {
		r := httptest.NewRequest(http.MethodGet, "http://localhost:8080/conflicts/"+path, nil)
		key := aws.Credentials{AccessKeyID: "ops", SecretAccessKey: "secret"}
		if err := v4.NewSigner().SignHTTP(t.Context(), key, r, fmt.Sprintf("%x", sha256.Sum256(nil)), "roundtable", "eu", time.Now()); err != nil {
			t.Fatal(err)
		}
		if w := serveOperator(t, o, r); (w.Code != http.StatusForbidden) != allowed {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}

func TestOperatorRoutesRefuseForeignHost(t *testing.T) {
	o := Options{Profile: true, Nodes: struct{ Nodes }{}, Drains: struct{ Drains }{}, Links: struct{ Links }{}}
	o.CheckStop = hosted.List{}.CheckStop
	for _, route := range new(Server).operatorRoutes(o) {
		method, path, _ := strings.Cut(route.Pattern, " ")
		r := httptest.NewRequest(method, path, nil)
		r.RemoteAddr = "127.0.0.1:1"
		if w := serveOperator(t, o, r); w.Code != http.StatusForbidden {
			t.Errorf("%s: %d", route.Pattern, w.Code)
		}
	}
}

func TestRemoteVerifyRevealsNoKeys(t *testing.T) {
	const key = "anna@example.com"
	failures := map[string]error{"bad": storage.Validationf("item %s", key), "plain": storage.Validationf("table plain has no indexes")}
	o := Options{
		VerifyIndexes: func(_ context.Context, table string, _ []byte) (router.Verified, error) {
			return router.Verified{Next: []byte(key)}, failures[table]
		},
		VerifyReplicas: func(_ context.Context, table, _ string) (antientropy.Verified, error) {
			return antientropy.Verified{Results: []antientropy.Result{{Failure: key}}}, failures[table]
		},
	}
	for path, want := range map[string]string{
		"/indexes/verify?table=t": "next", "/indexes/verify?table=bad": "failed", "/indexes/verify?table=plain": "no indexes",
		"/replication/t/verify": "trouble", "/replication/bad/verify": "failed",
	} {
		r := httptest.NewRequest(http.MethodPost, path, nil)
		body := serveOperator(t, o, r).Body.String()
		var page router.Verified
		_ = json.Unmarshal([]byte(body), &page)
		if !strings.Contains(body, want) || strings.Contains(body+string(page.Next), key) {
			t.Errorf("%s: %s", path, body)
		}
		for _, origin := range []string{"http://other.example", "http://" + r.Host} {
			r.Header.Set("Origin", origin)
			if w := serveOperator(t, o, r); w.Code != http.StatusForbidden {
				t.Errorf("%s from %s: %d", path, origin, w.Code)
			}
		}
	}
}
