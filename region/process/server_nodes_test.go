package process_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// decommissions is what operators have asked for.
type decommissions []string

func (d *decommissions) Decommission(_ context.Context, id cluster.NodeID, why catalog.Leaving, fewer bool) error {
	*d = append(*d, fmt.Sprint(id, " ", why, " ", fewer))
	return nil
}

func (d *decommissions) Recommission(_ context.Context, id cluster.NodeID) error {
	return storage.Validationf("node %s stays anyway", id)
}

// operated starts an operations server. It returns its local address, and a second way to reach it that counts as
// remote.
func operated(t *testing.T, o process.ServerOptions) (here string, far *pipes) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	far = newPipes()
	for _, o.Operations = range []net.Listener{l, far} {
		o.Region, o.API = apitest.Region, newPipes()
		s := startServer(t, o)
		t.Cleanup(func() { _ = s.Close(context.Background()) })
	}
	return "http://" + l.Addr().String(), far
}

// TestChangesComeFromHere checks that only callers on the node's own machine can make changes.
func TestChangesComeFromHere(t *testing.T) {
	store, asked := apitest.New(t), new(decommissions)
	global := &catalog.Global{ID: "g", Members: map[string]catalog.Member{apitest.Region: {Present: true}, "us": {Present: true}}}
	if _, err := store.CreateTable(t.Context(), schema.Table{Name: "orders", Partition: schema.KeyAttribute{Name: "id", Kind: item.S}}, global); err != nil {
		t.Fatal(err)
	}
	here, far := operated(t, process.ServerOptions{Options: admin.Options{Tables: store, Nodes: asked}, Store: store})
	for _, tt := range []struct {
		client       *http.Client
		path, origin string
		status       int
		says         string
	}{
		{http.DefaultClient, "/nodes/a/drain", "", http.StatusNoContent, ""},
		{http.DefaultClient, "/nodes/b/remove?fewer-peers", "", http.StatusNoContent, ""},
		{http.DefaultClient, "/nodes/c/keep", "", http.StatusConflict, "node c stays anyway"},
		{http.DefaultClient, "/nodes/d/forget", "", http.StatusNotFound, ""},
		{http.DefaultClient, "/nodes/d/drain", "http://elsewhere.example", http.StatusForbidden, ""},
		{far.client(t), "/nodes/d/drain", "", http.StatusForbidden, "the node's own machine"},
		{http.DefaultClient, "/replication/orders/us/pause", "", http.StatusNoContent, ""},
		{http.DefaultClient, "/replication/orders/ap/pause", "", http.StatusConflict, "no replica in region \"ap\""},
		{http.DefaultClient, "/replication/orders/us/stop", "", http.StatusNotFound, ""},
		{http.DefaultClient, "/replication/other/us/pause", "", http.StatusConflict, "not found"},
		{far.client(t), "/replication/orders/us/pause", "", http.StatusForbidden, "the node's own machine"},
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, here+tt.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if tt.origin != "" {
			r.Header.Set("Origin", tt.origin)
		}
		response, err := tt.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode != tt.status || !strings.Contains(string(body), tt.says) {
			t.Errorf("%s from %q: %d %s %v, want %d %s", tt.path, tt.origin, response.StatusCode, body, err, tt.status, tt.says)
		}
	}
	if table, _ := store.Table("orders"); !slices.Equal(table.Paused, []string{"us"}) {
		t.Errorf("replication is paused with %v", table.Paused)
	}
	if diff := cmp.Diff(decommissions{"a drained false", "b removed true"}, *asked); diff != "" {
		t.Errorf("asked for (-want +got):\n%s", diff)
	}
}
