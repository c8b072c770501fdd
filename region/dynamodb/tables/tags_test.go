package tables_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// TestRetentionTag: a tag says for how long a table's streams keep their records.
func TestRetentionTag(t *testing.T) {
	store := apitest.New(t)
	handler := awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: tables.New(tables.Options{Region: apitest.Region, Tables: store}).Operations().Targets()})
	call := func(operation, body string, status int) string {
		t.Helper()
		got, response := apitest.Call(t, handler, operation, body)
		if got != status {
			t.Fatalf("%s %s is answered %d %s", operation, body, got, response)
		}
		return response
	}
	keeps := func(want int64) {
		t.Helper()
		table, _ := store.Table("orders")
		if s, _ := table.Settings(); s.Stream.RetentionMillis != want {
			t.Errorf("its partitions keep records for %d ms, want %d", s.Stream.RetentionMillis, want)
		}
	}
	create := func(value string, status int) string {
		t.Helper()
		return call("CreateTable", `{"TableName":"orders","BillingMode":"PAY_PER_REQUEST","Tags":[{"Key":"roundtable:stream-retention","Value":"`+value+`"}],
			"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"}],"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}],
			"StreamSpecification":{"StreamEnabled":true,"StreamViewType":"KEYS_ONLY"}}`, status)
	}
	if got := create("a week", http.StatusBadRequest); !strings.Contains(got, "1d to 7d") {
		t.Errorf("a week is refused with %s", got)
	}
	create("7d", http.StatusOK)
	keeps(7 * schema.StreamRetention)
	table, _ := store.Table("orders")
	epoch := table.Epoch
	const resource = `{"ResourceArn":"arn:aws:dynamodb:` + apitest.Region + `:000000000000:table/orders",`
	call("TagResource", resource+`"Tags":[{"Key":"roundtable:stream-retention","Value":"48h"},{"Key":"team","Value":"a"}]}`, http.StatusOK)
	keeps(2 * schema.StreamRetention)
	call("UntagResource", resource+`"TagKeys":["roundtable:stream-retention"]}`, http.StatusOK)
	keeps(0)
	call("UntagResource", resource+`"TagKeys":["team"]}`, http.StatusOK)
	if table, _ = store.Table("orders"); table.Epoch != epoch+2 {
		t.Errorf("the settings changed %d times, want twice", table.Epoch-epoch)
	}
}

func TestMisspeltSettingsAreRefused(t *testing.T) {
	store := apitest.New(t)
	handler := awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: tables.New(tables.Options{Region: apitest.Region, Tables: store}).Operations().Targets()})
	const (
		table = `{"TableName":"orders","BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"pk","KeyType":"HASH"}],
			"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"}],`
		resource = `{"ResourceArn":"arn:aws:dynamodb:` + apitest.Region + `:000000000000:table/orders",`
	)
	for _, request := range [][2]string{{"CreateTable", table}, {"TagResource", resource}} {
		for _, c := range [][3]string{
			{"roundtable:write-region", "eu", "did you mean roundtable:write-regions?"},
			{"Roundtable:Throttling", "off", "did you mean roundtable:throttling?"},
			{"roundtable:local-writes-only", "true", "set it on the event source mapping"},
			{"roundtable:write-regions", " ", "expected region names"},
			{"roundtable-team", "shop", ""},
		} {
			status, response := apitest.Call(t, handler, request[0], request[1]+`"Tags":[{"Key":"`+c[0]+`","Value":"`+c[1]+`"}]}`)
			if (status == http.StatusOK) != (c[2] == "") || !strings.Contains(response, c[2]) {
				t.Errorf("%s with %s: got %d %s", request[0], c[0], status, response)
			}
		}
	}
	if stored, _ := store.Table("orders"); len(stored.Tags) != 1 {
		t.Errorf("the table has the tags %v", stored.Tags)
	}
}
