package tables_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestTTLStatusUntilAChangeIsInEffect(t *testing.T) {
	var pending error
	var awaited string
	handler := awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: tables.New(tables.Options{
		Region: apitest.Region, Tables: apitest.New(t),
		AwaitTTL: func(_ context.Context, t *catalog.Table) error {
			awaited = t.Expires
			return pending
		},
	}).Operations().Targets()})
	call := func(operation, fields, want string) {
		t.Helper()
		if status, body := apitest.Call(t, handler, operation, `{"TableName":"orders"`+fields+`}`); status != http.StatusOK || !strings.Contains(body, want) {
			t.Fatalf("%s: %d %s, want %s", operation, status, body, want)
		}
	}
	call("CreateTable", `,"BillingMode":"PAY_PER_REQUEST","AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"}],
		"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}]`, "")
	for _, tt := range []struct{ enabled, attribute, during, after string }{{"true", "ttl", "ENABLING", "ENABLED"}, {"false", "", "DISABLING", "DISABLED"}} {
		pending = context.DeadlineExceeded
		call("UpdateTimeToLive", `,"TimeToLiveSpecification":{"AttributeName":"ttl","Enabled":`+tt.enabled+`}`, "")
		if awaited != tt.attribute {
			t.Errorf("the update waited for attribute %q, want %q", awaited, tt.attribute)
		}
		call("DescribeTimeToLive", "", tt.during)
		pending = nil
		call("DescribeTimeToLive", "", tt.after)
	}
}

func TestTTLStatusIncludesChangesMadeThroughOtherNodes(t *testing.T) {
	store := apitest.New(t)
	if _, err := store.CreateTable(t.Context(), schema.Table{Name: "orders"}, nil); err != nil {
		t.Fatal(err)
	}
	var leaderless bool
	handler := awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: tables.New(tables.Options{
		Region: apitest.Region, Tables: store,
		Refresh: func(ctx context.Context) error {
			if leaderless {
				return context.DeadlineExceeded
			}
			_, err := store.UpdateTable(ctx, "orders", func(t *catalog.Table) error {
				t.Epoch, t.Expires = 1, "ttl"
				return nil
			})
			return err
		},
	}).Operations().Targets()})
	for _, leaderless = range []bool{false, true} {
		if _, body := apitest.Call(t, handler, "DescribeTimeToLive", `{"TableName":"orders"}`); !strings.Contains(body, "ENABLED") {
			t.Errorf("leaderless %v: %s", leaderless, body)
		}
	}
}
