package process_test

import (
	"context"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage"
)

// onePartition is the table "orders", whose group 7 splits into 8 and 9.
type onePartition struct {
	admin.Partitions
	splits atomic.Int32
}

func (o *onePartition) SplitPartition(_ context.Context, table string, group, left cluster.GroupID, _ time.Duration) (admin.SplitProgress, error) {
	if table != "orders" || group != 7 || left != 8 {
		return admin.SplitProgress{}, storage.Errorf(storage.ResourceInUse, "another split")
	}
	o.splits.Add(1)
	return admin.SplitProgress{Left: 8, Right: 9, Done: true}, nil
}

func TestSplitIsGuardedAndAudited(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	log, err := audit.Open(name, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	store, table := apitest.New(t), new(onePartition)
	local, far := operated(t, process.ServerOptions{Options: admin.Options{Tables: store, Audit: log, Partitions: table}, Store: store})
	for i, tt := range []struct {
		client       *http.Client
		path, origin string
		status       int
	}{
		{http.DefaultClient, "7/split?left=8", "", http.StatusOK},
		{http.DefaultClient, "7/split?left=8", "http://elsewhere.example", http.StatusForbidden},
		{far.client(t), "7/split?left=8", "", http.StatusForbidden},
		{http.DefaultClient, "6/split", "", http.StatusConflict},
		{http.DefaultClient, "0/split", "", http.StatusBadRequest},
		{http.DefaultClient, "all/split", "", http.StatusBadRequest},
		{http.DefaultClient, "7/split?left=", "", http.StatusBadRequest},
		{http.DefaultClient, "7/split?left=8&left=8", "", http.StatusBadRequest},
		{http.DefaultClient, "7/split?left=8&key=a", "", http.StatusBadRequest},
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, local+"/partitions/orders/"+tt.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Origin", tt.origin)
		resp, err := tt.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != tt.status || table.splits.Load() != 1 {
			t.Errorf("%s: status %d, want %d; %d splits", tt.path, resp.StatusCode, tt.status, table.splits.Load())
		}
		if got := events(t, name); len(got) != i+1 || got[i].Operation != "POST "+r.URL.RequestURI() || (got[i].Outcome == "success") != (i == 0) {
			t.Errorf("%s: audit log %+v", tt.path, got)
		}
	}
}
