package integration

import (
	"context"
	"net"
	"net/url"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/bench/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// TestFollow: a follower sees its own items in the stream, each once, until it is told to
// end; a table without a stream is an error.
func TestFollow(t *testing.T) {
	store := apitest.New(t)
	for _, table := range []schema.Table{
		{Name: "told", Streams: []schema.Stream{{ID: 1, View: "KEYS_ONLY", CreatedMillis: 1000}}}, {Name: "silent"},
	} {
		table.Partition = schema.KeyAttribute{Name: "pk", Kind: item.S}
		if _, err := store.CreateTable(t.Context(), table, nil); err != nil {
			t.Fatal(err)
		}
	}
	front, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, err := processtest.PrepareServer(process.ServerOptions{Options: admin.Options{Region: apitest.Region, Tables: store}, API: front, Store: store})
	if err != nil {
		t.Fatal(err)
	}
	s.Open()
	o := wire.Options{URL: &url.URL{Scheme: "http", Host: front.Addr().String()}, Region: apitest.Region, AccessKey: "K", SecretKey: "S", Table: "told"}
	ctx, enough := context.WithCancel(t.Context())
	defer enough()
	seen := 0
	err = sdk.Follow(ctx, o, func(lag time.Duration) {
		if lag < 0 {
			t.Errorf("seen %v before it was put", -lag)
		}
		if seen++; seen == 5 {
			enough()
		}
	})
	if err != nil || seen < 5 {
		t.Errorf("saw %d items, %v", seen, err)
	}
	o.Table = "silent"
	if err := sdk.Follow(t.Context(), o, func(time.Duration) {}); err == nil {
		t.Error("a stream that is not there was followed")
	}
	if err := s.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
