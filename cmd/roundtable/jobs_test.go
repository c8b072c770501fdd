package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
)

func runJobs(t *testing.T, node http.HandlerFunc, args ...string) (string, error) {
	server := httptest.NewServer(node)
	defer server.Close()
	var out strings.Builder
	cmd := jobsCommand()
	cmd.SilenceUsage = true
	cmd.SetArgs(append(args, "--endpoint", server.URL))
	cmd.SetOut(&out)
	cmd.SetErr(io.Discard)
	err := cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func serveJobs(jobs ...job.Job) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(append([]job.Job{}, jobs...))
	}
}

func TestJobsShowsProgress(t *testing.T) {
	created := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	node := serveJobs(
		job.Job{ID: "a", Kind: "import", Subject: "orders", State: job.Running, Created: created, Tasks: 4, TasksDone: 1,
			Progress: job.Progress{Done: 3, Total: 8, Items: 70}, Retrying: "bad\nline",
			Rate: job.Rate{ItemsPerSecond: 12.4, BytesPerSecond: 2500, ExpectedEnd: created.Add(time.Hour)}},
		job.Job{ID: "b", Kind: "export", State: job.Canceled, Created: created},
		job.Job{ID: "c", Kind: "restore", Subject: "users", State: job.Failed, Created: created, Ended: created, Error: "damaged"},
	)
	out, err := runJobs(t, node)
	want := `ID  KIND     SUBJECT  STATE                  PROGRESS  TASKS  ITEMS  RATE                  CREATED               EXPECTED END          ERROR
a   import   orders   RUNNING, retrying      37%       1/4    70     12 items/s, 2.5 kB/s  2026-01-02T03:04:05Z  2026-01-02T04:04:05Z  "bad\nline"
b   export   -        CANCELED, cleaning up  0%        0/0    0      -                     2026-01-02T03:04:05Z  -                     -
c   restore  users    FAILED                 0%        0/0    0      -                     2026-01-02T03:04:05Z  -                     "damaged"
`
	if err != nil || out != want {
		t.Errorf("got %v:\n%s", err, out)
	}
	out, err = runJobs(t, node, "--active", "--json")
	var active []job.Job
	if err != nil || json.Unmarshal([]byte(out), &active) != nil || len(active) != 2 || active[0].Progress.Items != 70 {
		t.Errorf("--active --json: %v:\n%s", err, out)
	}
	if out, err := runJobs(t, serveJobs(), "--json"); err != nil || out != "[]\n" {
		t.Errorf("--json without jobs: %q, %v", out, err)
	}
}

func TestJobsShowsWaiting(t *testing.T) {
	out, err := runJobs(t, serveJobs(job.Job{ID: "a", Kind: "restore", State: job.Planning, Waiting: "waiting for the archive"}))
	if err != nil || !strings.Contains(out, "PLANNING, waiting") || !strings.Contains(out, `"waiting for the archive"`) {
		t.Errorf("got %v:\n%s", err, out)
	}
}

func TestJobsCancel(t *testing.T) {
	node := func(w http.ResponseWriter, r *http.Request) {
		if r.Method+" "+r.RequestURI != "POST /jobs/backup%2F1/cancel" {
			http.Error(w, "job not found", http.StatusBadRequest)
		}
	}
	if out, err := runJobs(t, node, "cancel", "backup/1"); err != nil || !strings.Contains(out, "Canceled job backup/1") {
		t.Errorf("got %q, %v", out, err)
	}
	if out, err := runJobs(t, node, "cancel", "other"); err == nil || !strings.Contains(err.Error(), "job not found") || out != "" {
		t.Errorf("an unknown job: %q, %v", out, err)
	}
}

func TestJobWithSkippedItemsIsNoFullSuccess(t *testing.T) {
	for _, c := range []struct {
		state         job.State
		skipped       int64
		shown, detail string
	}{
		{job.Succeeded, 0, "SUCCEEDED", "-"},
		{job.Succeeded, 3, "COMPLETED_WITH_ERRORS", "items skipped: 3"},
		{job.Canceled, 3, "CANCELED", "items skipped: 3"},
	} {
		var out strings.Builder
		err := showJobs(&out, []job.Job{{ID: "a", Kind: "import", State: c.state, Ended: time.Now(), Progress: job.Progress{Skipped: c.skipped}}})
		if err != nil || !strings.Contains(out.String(), " "+c.shown+" ") || !strings.HasSuffix(out.String(), " "+c.detail+"\n") {
			t.Errorf("want %s and %q, got %v:\n%s", c.shown, c.detail, err, &out)
		}
	}
}
