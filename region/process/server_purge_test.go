package process_test

import (
	"context"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestPurgeIsGuardedAndAudited(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	log, err := audit.Open(name, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	var calls atomic.Int32
	purge := func(_ context.Context, table string, deleted bool, req command.TrimRequest, _ time.Time) (uint64, bool, error) {
		if calls.Add(1); table != "orders" || !deleted || req != (command.TrimRequest{Target: command.PurgeConflicts, MinAgeMillis: 2000}) {
			t.Errorf("purge of %s, deleted %v: %+v", table, deleted, req)
		}
		return 0, false, nil
	}
	store := apitest.New(t)
	local, far := operated(t, process.ServerOptions{Options: admin.Options{Tables: store, Audit: log, Purge: purge}, Store: store})
	for i, tt := range []struct {
		client       *http.Client
		path, origin string
		status       int
	}{
		{http.DefaultClient, "conflicts?older-than=2s&deleted=true", "", http.StatusOK},
		{http.DefaultClient, "stream", "http://elsewhere.example", http.StatusForbidden},
		{far.client(t), "stream", "", http.StatusForbidden},
		{http.DefaultClient, "items", "", http.StatusBadRequest},
		{http.DefaultClient, "stream?older-than=-1h", "", http.StatusBadRequest},
		{http.DefaultClient, "stream?older-than=%zz", "", http.StatusBadRequest},
		{http.DefaultClient, "stream?olderthan=1h", "", http.StatusBadRequest},
		{http.DefaultClient, "stream?older-than=0s&older-than=6h", "", http.StatusBadRequest},
		{http.DefaultClient, "stream?deleted=maybe", "", http.StatusBadRequest},
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, local+"/purge/orders/"+tt.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Origin", tt.origin)
		resp, err := tt.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != tt.status || calls.Load() != 1 {
			t.Errorf("%s: status %d, want %d; %d purges", tt.path, resp.StatusCode, tt.status, calls.Load())
		}
		if got := events(t, name); len(got) != i+1 || got[i].Operation != "POST "+r.URL.RequestURI() || (got[i].Outcome == "success") != (i == 0) {
			t.Errorf("%s: audit log %+v", tt.path, got)
		}
	}
}
