package items_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/fairshare"
)

// crowded is a region of one node, with 60 items of 40 KB under one partition key.
type crowded struct {
	*testing.T
	store   *apitest.Store
	handler http.Handler
	shares  *fairshare.Shares
}

const crowd = 60

func newCrowded(t *testing.T) *crowded {
	store := apitest.New(t)
	c := &crowded{T: t, store: store, shares: fairshare.New(64<<20, 1)}
	c.handler = awsjson.NewHandler(awsjson.Options{Targets: targets(store), Region: apitest.Region, Shares: c.shares})
	c.call("CreateTable", `{"TableName":"crowd","BillingMode":"PAY_PER_REQUEST",`+
		`"AttributeDefinitions":[{"AttributeName":"pk","AttributeType":"S"},{"AttributeName":"sk","AttributeType":"N"}],`+
		`"KeySchema":[{"AttributeName":"pk","KeyType":"HASH"},{"AttributeName":"sk","KeyType":"RANGE"}]}`)
	for i := range crowd {
		c.call("PutItem", fmt.Sprintf(`{"TableName":"crowd","Item":{"pk":{"S":"p"},"sk":{"N":"%d"},"x":{"S":"%s"}}}`, i, strings.Repeat("x", 40_000)))
	}
	return c
}

type crowdAnswer struct {
	Items            []map[string]map[string]string
	Count            int
	ScannedCount     int
	LastEvaluatedKey json.RawMessage
	Responses        map[string][]map[string]map[string]string
	UnprocessedKeys  map[string]json.RawMessage
}

func (c *crowded) call(operation, body string) crowdAnswer {
	c.Helper()
	status, text := apitest.Call(c.T, c.handler, operation, body)
	var a crowdAnswer
	if err := json.Unmarshal([]byte(text), &a); err != nil || status != http.StatusOK {
		c.Fatalf("%s: %d %.300s %v", operation, status, text, err)
	}
	return a
}

// pages reads all pages of a Query or Scan and returns how many items each has, after
// it has checked that they come once, in order.
func (c *crowded) pages(operation, members string, first, step int) (sizes []int) {
	c.Helper()
	start, next := "", first
	for {
		a := c.call(operation, `{"TableName":"crowd"`+members+start+`}`)
		for _, it := range a.Items {
			if it["sk"]["N"] != fmt.Sprint(next) {
				c.Fatalf("%s%s: item %s comes where %d should", operation, members, it["sk"]["N"], next)
			}
			next += step
		}
		sizes = append(sizes, a.ScannedCount)
		if a.LastEvaluatedKey == nil {
			return sizes
		}
		start = `,"ExclusiveStartKey":` + string(a.LastEvaluatedKey)
	}
}

// TestLongReadsGiveWay checks that a page holds a megabyte, however it is chunked internally. While other requests
// hold the concurrency slots, it ends early, and the remaining items are not lost.
func TestLongReadsGiveWay(t *testing.T) {
	const query = `,"KeyConditionExpression":"pk = :p","ExpressionAttributeValues":{":p":{"S":"p"}}`
	reads := []struct {
		operation, members string
		first, step        int
		whole              string
	}{
		{"Query", query, 0, 1, "[27 27 6]"},
		{"Query", query + `,"ScanIndexForward":false`, crowd - 1, -1, "[27 27 6]"},
		{"Query", query + `,"Limit":10`, 0, 1, "[10 10 10 10 10 10 0]"},
		{"Query", query + `,"Select":"COUNT"`, 0, 1, "[27 27 6]"},
		{"Scan", ``, 0, 1, "[27 27 6]"},
	}
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		for _, r := range reads {
			if got := fmt.Sprint(c.pages(r.operation, r.members, r.first, r.step)); got != r.whole {
				t.Errorf("%s%s: pages of %s items, want %s", r.operation, r.members, got, r.whole)
			}
		}
		var other fairshare.Use
		other.Begin(c.shares)
		if err := other.AcquireSlot(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, r := range reads {
			total := 0
			for _, n := range c.pages(r.operation, r.members, r.first, r.step) {
				if total += n; n > 2 {
					t.Errorf("%s%s: a page of %d items while there is no turn", r.operation, r.members, n)
				}
			}
			if total != crowd {
				t.Errorf("%s%s: %d items", r.operation, r.members, total)
			}
		}
		other.End()
	})
}

// TestBatchesThatDoNotFit checks that a BatchGetItem leaves the keys unprocessed for which there is no memory.
func TestBatchesThatDoNotFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrowded(t)
		var keys []string
		for i := range crowd {
			keys = append(keys, fmt.Sprintf(`{"pk":{"S":"p"},"sk":{"N":"%d"}}`, i))
		}
		all := `{"crowd":{"Keys":[` + strings.Join(keys, ",") + `]}}`
		if a := c.call("BatchGetItem", `{"RequestItems":`+all+`}`); len(a.Responses["crowd"]) != crowd || len(a.UnprocessedKeys) != 0 {
			t.Errorf("%d items, and %d tables left", len(a.Responses["crowd"]), len(a.UnprocessedKeys))
		}
		c.exhaustMemory()
		seen := map[string]bool{}
		for rest := all; rest != ""; {
			a := c.call("BatchGetItem", `{"RequestItems":`+rest+`}`)
			if n := len(a.Responses["crowd"]); n == 0 || n > 2 {
				t.Fatalf("%d items in one answer", n)
			}
			for _, it := range a.Responses["crowd"] {
				seen[it["sk"]["N"]] = true
			}
			rest = ""
			if left, ok := a.UnprocessedKeys["crowd"]; ok {
				rest = `{"crowd":` + string(left) + `}`
			}
		}
		if len(seen) != crowd {
			t.Errorf("%d items in all", len(seen))
		}
	})
}
