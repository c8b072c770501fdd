package tables_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// expecter returns a function that sends a request and expects an error's text, or success for "".
func expecter(t *testing.T, store *apitest.Store, now func() time.Time) func(operation, body, want string) {
	h := awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: tables.New(tables.Options{Region: apitest.Region, Tables: store, Now: now}).Operations().Targets()})
	return func(operation, body, want string) {
		t.Helper()
		status, response := apitest.Call(t, h, operation, body)
		if want == "" && status != 200 || want != "" && (status != 400 || !strings.Contains(response, want)) {
			t.Fatalf("%s: %d %.500s, want %q", operation, status, response, want)
		}
	}
}

func TestIndexNameLimits(t *testing.T) {
	expect := expecter(t, apitest.New(t), nil)
	index := func(n int, key string, projected ...string) string {
		return fmt.Sprintf(`{"IndexName":"index%d","KeySchema":[{"AttributeName":%q,"KeyType":"HASH"}],"Projection":{"ProjectionType":"INCLUDE","NonKeyAttributes":["%s"]}}`,
			n, key, strings.Join(projected, `","`))
	}
	create := func(indexes ...string) string {
		return `{"TableName":"tab","GlobalSecondaryIndexes":[` + strings.Join(indexes, ",") + `],` + rest
	}
	update := func(key, projected string) string {
		return fmt.Sprintf(`{"TableName":"tab","AttributeDefinitions":[{"AttributeName":%q,"AttributeType":"S"}],"GlobalSecondaryIndexUpdates":[{"Create":%s}]}`, key, index(9, key, projected))
	}
	var names, full []string
	for i := range limits.MaxProjectedPerIndex {
		names = append(names, fmt.Sprintf("%0255d", i))
	}
	for n := range limits.MaxProjectedPerTable / len(names) {
		full = append(full, index(n, "pk", names...))
	}
	expect("CreateTable", create(index(0, "pk", strings.Repeat("x", 400_000))), "less than or equal to 255")
	expect("CreateTable", create(index(0, "pk", "")), "greater than or equal to 1")
	expect("CreateTable", create(append(full, index(9, "pk", "x"))...), "exceeds limit of 100")
	expect("CreateTable", create(full...), "")
	expect("UpdateTable", update("pk", names[0]+"x"), "less than or equal to 255")
	expect("UpdateTable", update(strings.Repeat("é", 128), "x"), "1 to 255 bytes")
	expect("UpdateTable", update("pk", "x"), "exceeds limit of 100")
}

func TestStreamsAreLimitedAndPruned(t *testing.T) {
	store, now := apitest.New(t), time.Now()
	expect := expecter(t, store, func() time.Time { return now })
	expect("CreateTable", `{"TableName":"tab",`+rest, "")
	_, err := store.UpdateTable(t.Context(), "tab", func(t *catalog.Table) error {
		t.Policies = map[string]schema.Policy{"": {Text: "table"}}
		for range limits.MaxStreams {
			t.StartStream("KEYS_ONLY", now.UnixMilli())
			t.StopStream(now.UnixMilli())
			t.Policies[t.LatestStream().Label()] = schema.Policy{Text: "stream"}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	const enable = `{"TableName":"tab","StreamSpecification":{"StreamEnabled":true,"StreamViewType":"KEYS_ONLY"}}`
	expect("UpdateTable", enable, "LimitExceededException")
	now = now.Add(25 * time.Hour)
	expect("UpdateTable", enable, "")
	got, _ := store.Table("tab")
	if len(got.Streams) != 2 || got.OpenStream().ID != limits.MaxStreams+1 || len(got.Policies) != 2 || got.Policies[""].Text != "table" {
		t.Errorf("%d streams, the latest %+v, and %d policies", len(got.Streams), got.LatestStream(), len(got.Policies))
	}
}
