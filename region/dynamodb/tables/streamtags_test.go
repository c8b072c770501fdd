package tables_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

func TestStreamTags(t *testing.T) {
	store, now := apitest.New(t), time.Now()
	c := tables.New(tables.Options{Region: apitest.Region, Tables: store, Now: func() time.Time { return now }})
	handler := awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: c.Operations().Targets()})
	call := func(operation, body, want string) {
		t.Helper()
		if status, response := apitest.Call(t, handler, operation, body); !strings.Contains(fmt.Sprint(status, " ", response), want) {
			t.Fatalf("%s %.200s: %d %s, want %s", operation, body, status, response, want)
		}
	}
	const (
		ok, none, shop = "200 ", `"Tags":[]`, `"Tags":[{"Key":"team","Value":"shop"}]`
		table          = "arn:aws:dynamodb:" + apitest.Region + ":000000000000:table/orders"
		enable         = `{"TableName":"orders","StreamSpecification":{"StreamEnabled":true,"StreamViewType":"KEYS_ONLY"}`
		disable        = `{"TableName":"orders","StreamSpecification":{"StreamEnabled":false}}`
	)
	latest := func() string {
		record, _ := store.Table("orders")
		return table + "/stream/" + record.LatestStream().Label()
	}
	tag := func(arn, tags, want string) {
		t.Helper()
		call("TagResource", `{"ResourceArn":"`+arn+`",`+tags+`}`, want)
	}
	list := func(arn, want string) { t.Helper(); call("ListTagsOfResource", `{"ResourceArn":"`+arn+`"}`, want) }
	many := func(n, valueBytes int) string {
		tags := make([]string, n)
		for i := range tags {
			tags[i] = fmt.Sprintf(`{"Key":"%02d","Value":%q}`, i, strings.Repeat("v", valueBytes))
		}
		return `"Tags":[` + strings.Join(tags, ",") + `]`
	}

	call("CreateTable", enable+`,"Tags":[{"Key":"kind","Value":"table"}],`+rest, ok)
	first := latest()
	list(first, none)
	tag(first, shop, ok)
	tag(first, many(50, 1), "Number of Tags exceed")
	tag(first, many(40, 254), "limit is 10240")
	tag(first, `"Tags":[{"Key":"roundtable:stream-retention","Value":"2d"}]`, "set it on the table")
	tag(first+"0", shop, "ResourceNotFound")
	tag(table+"/stream/", shop, "ResourceNotFound")
	list(first, shop)
	list(table, `"Tags":[{"Key":"kind","Value":"table"}]`)

	call("UpdateTable", disable, ok)
	call("UpdateTable", enable+"}", ok)
	second := latest()
	list(first, shop)
	list(second, none)
	tag(second, many(40, 254), ok)
	tag(second, many(50, 1), ok)
	call("UntagResource", `{"ResourceArn":"`+first+`","TagKeys":["team","absent"]}`, ok)
	list(first, none)
	tag(first, shop, ok)

	now = now.Add(25 * time.Hour)
	list(first, "ResourceNotFound")
	call("UpdateTable", disable, ok)
	if record, _ := store.Table("orders"); len(record.StreamTags) != 1 {
		t.Errorf("%d streams have tags, want only the second", len(record.StreamTags))
	}
}
