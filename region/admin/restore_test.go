package admin

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
)

const restoreUsers = `{"Users": {
	"client": {"AccessKeys": [{"AccessKeyId": "client", "SecretAccessKey": "secret"}], "Policies": [{"Version": "2012-10-17", "Statement":
		{"Effect": "Allow", "Action": ["dynamodb:*", "roundtable:ListJobs"], "Resource": "*"}}]},
	"operator": {"AccessKeys": [{"AccessKeyId": "operator", "SecretAccessKey": "secret"}], "Policies": [{"Version": "2012-10-17", "Statement":
		{"Effect": "Allow", "Action": "roundtable:RestoreRegion", "Resource": "arn:aws:roundtable:eu:000000000000:cluster"}}]}}}`

type countingRegion struct{ calls int }

func (c *countingRegion) Plan(context.Context, regionrestore.Request) (*regionrestore.Plan, error) {
	c.calls++
	return nil, nil
}

func (c *countingRegion) Start(ctx context.Context, _ regionrestore.Source) (regionrestore.Status, error) {
	return c.Poll(ctx, "")
}

func (c *countingRegion) Poll(context.Context, string) (regionrestore.Status, error) {
	c.calls++
	return regionrestore.Status{}, nil
}

func (*countingRegion) RestoreResources(context.Context, archive.Dir, []string) ([]regionrestore.Resource, error) {
	return nil, nil
}

func TestRestoreRoutesNeedAnOperator(t *testing.T) {
	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, []byte(restoreUsers), 0o600); err != nil {
		t.Fatal(err)
	}
	sessions, err := auth.New(auth.Options{File: users, Region: "eu"})
	if err != nil {
		t.Fatal(err)
	}
	region, s := new(countingRegion), &Server{log: slog.New(slog.DiscardHandler), opened: make(chan struct{})}
	localKey := must.Get(opsguard.NewLocalKey("[::1]:8080", ""))
	guard, err := s.operationsHandler(Options{Region: "eu", Now: time.Now, Sessions: sessions, Restore: region, LocalKey: localKey})
	if err != nil {
		t.Fatal(err)
	}
	expect := func(caller, path string, want int) {
		r, w := httptest.NewRequest(http.MethodPost, "http://localhost:8080"+path, nil), httptest.NewRecorder()
		if caller == "local" {
			r.RemoteAddr = "[::1]:1"
			localKey.Prove(r, nil)
		} else if caller != "unsigned" {
			key := aws.Credentials{AccessKeyID: caller, SecretAccessKey: "secret"}
			if err := v4.NewSigner().SignHTTP(t.Context(), key, r, fmt.Sprintf("%x", sha256.Sum256(nil)), "roundtable", "eu", time.Now()); err != nil {
				t.Fatal(err)
			}
		}
		if guard.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s, %s: %d %s", caller, path, w.Code, w.Body)
		}
	}
	expect("local", regionrestore.PlanPath, http.StatusServiceUnavailable)
	s.Open()
	source := regionrestore.Source{Dir: archive.Dir{Region: "eu", RegionID: "1", TableID: "t", Name: "n"}, Settings: "n", Time: 1}
	for _, path := range []string{regionrestore.PlanPath + "?" + regionrestore.Request{}.Query(), regionrestore.StartPath + "?" + source.Query(), regionrestore.PollPath + "t"} {
		expect("local", path, http.StatusOK)
		expect("operator", path, http.StatusOK)
		expect("client", path, http.StatusForbidden)
		expect("unsigned", path, http.StatusForbidden)
	}
	expect("local", regionrestore.StartPath, http.StatusBadRequest)
	expect("local", regionrestore.PlanPath+"?time=yesterday", http.StatusBadRequest)
	if region.calls != 6 {
		t.Errorf("the service was called %d times, want 6", region.calls)
	}
}
