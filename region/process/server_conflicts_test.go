package process_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// TestConflictsAreShown checks that a caller on the node's own machine can read conflicts, including the losing
// items.
func TestConflictsAreShown(t *testing.T) {
	store := apitest.New(t)
	_, err := store.CreateTable(t.Context(), schema.Table{
		Name: "orders", Partition: schema.KeyAttribute{Name: "id", Kind: item.S}, Attributes: []schema.KeyAttribute{{Name: "id", Kind: item.S}},
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	it := item.NewItem(item.Attribute{Name: "id", Value: item.String("k")})
	c := link.Conflict{Key: item.Encode(it), DetectedMillis: 1500, Lost: hlc.Version{Time: hlc.FromMillis(1000), Region: "eu"}, Won: hlc.Version{Time: hlc.FromMillis(1001), Region: "us"}}
	conflicts := func(_ context.Context, table *catalog.Table, _, from string) (link.Journal, error) {
		if table.Name != "orders" || from != "1.2" {
			return link.Journal{}, storage.Validationf("%q is not where an earlier answer ended", from)
		}
		whole := c
		whole.Item = item.Encode(it.With("v", item.Num(item.NumberFromInt(7))))
		return link.Journal{Conflicts: []link.Conflict{whole, c}, Next: "1.4", More: true}, nil
	}
	here, far := operated(t, process.ServerOptions{Options: admin.Options{Tables: store, Conflicts: conflicts}, Store: store})
	const write = `{"region":"eu","at":"1970-01-01T00:00:01Z","version":"1000.0"}`
	one := `{"table":"orders","key":{"id":{"S":"k"}},"met":"1970-01-01T00:00:01.5Z","won":{"region":"us","at":"1970-01-01T00:00:01.001Z","version":"1001.0"},"lost":` + write + `,"item":`
	for _, tt := range []struct {
		client *http.Client
		path   string
		status int
		want   string
	}{
		{http.DefaultClient, "/conflicts/orders?region=us&from=1.2", http.StatusOK, `{"region":"us","conflicts":[` + one + `{"id":{"S":"k"},"v":{"N":"7"}}},` + one + `null}],"next":"1.4","more":true}`},
		{http.DefaultClient, "/conflicts/orders?from=x", http.StatusBadRequest, "is not where"},
		{http.DefaultClient, "/conflicts/other", http.StatusBadRequest, "not found"},
		{far.client(t), "/conflicts/orders?from=1.2", http.StatusForbidden, "the node's own machine"},
	} {
		response, err := tt.client.Get(here + tt.path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode != tt.status || !strings.Contains(string(body), tt.want) {
			t.Errorf("%s: %d %s %v, want %d %s", tt.path, response.StatusCode, body, err, tt.status, tt.want)
		}
		if tt.status == http.StatusOK && !json.Valid(body) {
			t.Errorf("%s is no JSON", body)
		}
	}
}
