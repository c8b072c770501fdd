package admin

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
)

const jobUsers = `{"Users": {
	"viewer": {"AccessKeys": [{"AccessKeyId": "viewer", "SecretAccessKey": "secret"}], "Policies": [{"Version": "2012-10-17", "Statement":
		{"Effect": "Allow", "Action": ["dynamodb:*", "roundtable:ListJobs"], "Resource": "*"}}]},
	"canceler": {"AccessKeys": [{"AccessKeyId": "canceler", "SecretAccessKey": "secret"}], "Policies": [{"Version": "2012-10-17", "Statement":
		{"Effect": "Allow", "Action": "roundtable:CancelJob", "Resource": "*"}}]}}}`

type fakeJobs struct{ canceled int }

func (*fakeJobs) List(context.Context) ([]*job.Job, error) {
	return []*job.Job{{ID: "backup/1", Spec: []byte("private")}}, nil
}

func (f *fakeJobs) Cancel(_ context.Context, id string) error {
	switch id {
	case "backup/1":
		f.canceled++
		return nil
	case "finished":
		return job.ErrTooLate
	}
	return job.ErrNotFound
}

func TestJobRoutes(t *testing.T) {
	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, []byte(jobUsers), 0o600); err != nil {
		t.Fatal(err)
	}
	sessions, err := auth.New(auth.Options{File: users, Region: "eu"})
	if err != nil {
		t.Fatal(err)
	}
	jobs := new(fakeJobs)
	o := Options{Store: apitest.New(t), Jobs: jobs, Sessions: sessions, LocalKey: must.Get(opsguard.NewLocalKey("[::1]:8080", ""))}
	const list, cancel = "GET /jobs", "POST /jobs/backup%2F1/cancel"
	for _, tt := range []struct {
		caller, request string
		status          int
		body            string
	}{
		{"local", list, http.StatusOK, `"id":"backup/1"`},
		{"viewer", list, http.StatusOK, `"id":"backup/1"`},
		{"canceler", list, http.StatusForbidden, ""},
		{"unsigned", list, http.StatusForbidden, ""},
		{"local", cancel, http.StatusOK, ""},
		{"canceler", cancel, http.StatusOK, ""},
		{"viewer", cancel, http.StatusForbidden, ""},
		{"unsigned", cancel, http.StatusForbidden, ""},
		{"local", "POST /jobs/unknown/cancel", http.StatusBadRequest, "job not found"},
		{"local", "POST /jobs/finished/cancel", http.StatusBadRequest, "no longer"},
	} {
		method, path, _ := strings.Cut(tt.request, " ")
		r := httptest.NewRequest(method, "http://localhost:8080"+path, nil)
		if tt.caller == "local" {
			r.RemoteAddr = "[::1]:1"
			o.LocalKey.Prove(r, nil)
		} else if tt.caller != "unsigned" {
			key := aws.Credentials{AccessKeyID: tt.caller, SecretAccessKey: "secret"}
			if err := v4.NewSigner().SignHTTP(t.Context(), key, r, fmt.Sprintf("%x", sha256.Sum256(nil)), "roundtable", "eu", time.Now()); err != nil {
				t.Fatal(err)
			}
		}
		if w := serveOperator(t, o, r); w.Code != tt.status || !strings.Contains(w.Body.String(), tt.body) {
			t.Errorf("%s, %s: %d %s", tt.caller, tt.request, w.Code, w.Body)
		}
	}
	if jobs.canceled != 2 {
		t.Errorf("the job was canceled %d times, want 2", jobs.canceled)
	}
}
