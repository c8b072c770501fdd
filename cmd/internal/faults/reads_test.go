package faults_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/internal/faults"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// reads are paginated requests of every shape, as an operation and the members of its body.
var reads = func() (all [][2]string) {
	const table, a = `"TableName":"orders"`, `,"ExpressionAttributeValues":{":v":{"S":"a"}`
	for _, query := range []string{
		table + `,"KeyConditionExpression":"p = :v"` + a + `}`,
		table + `,"KeyConditionExpression":"p = :v AND begins_with(s, :s)","Limit":3` + a + `,":s":{"S":"order#"}}`,
		table + `,"KeyConditionExpression":"p = :v","FilterExpression":"n > :n","ProjectionExpression":"n"` + a + `,":n":{"N":"4"}}`,
		table + `,"KeyConditionExpression":"p = :v","IndexName":"by-n"` + a + `}`,
		table + `,"KeyConditionExpression":"g = :v","IndexName":"by-g","Limit":2` + a + `}`,
		`"TableName":"numbers","KeyConditionExpression":"p = :v","ExpressionAttributeValues":{":v":{"B":"AQ=="}}`,
	} {
		all = append(all, [2]string{"Query", query}, [2]string{"Query", query + `,"ScanIndexForward":false`})
	}
	return append(all, [][2]string{
		{"Scan", table}, {"Scan", table + `,"IndexName":"by-g"`}, {"Scan", table + `,"Segment":0,"TotalSegments":1,"Limit":4`},
		{"Scan", `"TableName":"simple"`},
		{"ExecuteStatement", `"Statement":"SELECT * FROM orders WHERE p IN ['a', 'b']"`},
		{"Scan", table + `,"FilterExpression":"attribute_exists(absent)"`},
		{"Scan", table + `,"IndexName":"by-g","FilterExpression":"attribute_exists(absent)"`},
		{"ExecuteStatement", `"Statement":"SELECT * FROM orders WHERE p IN ['a', 'b'] AND n > 7"`},
		{"ExecuteStatement", `"Statement":"SELECT * FROM orders.\"by-g\""`},
	}...)
}()

func hasFilter(read [2]string) bool {
	return strings.Contains(read[1], "FilterExpression") || strings.Contains(read[1], "AND n > ")
}

// checkLastKey fails unless the key of a page is that of an item which it has read.
func (f *fixture) checkLastKey(read [2]string, response map[string]json.RawMessage, page []json.RawMessage) {
	f.t.Helper()
	var key, last map[string]json.RawMessage
	if response["LastEvaluatedKey"] == nil {
		return
	}
	must.Succeed(f.t, json.Unmarshal(response["LastEvaluatedKey"], &key))
	switch {
	case string(response["ScannedCount"]) == "0":
	case !hasFilter(read):
		must.Succeed(f.t, json.Unmarshal(page[len(page)-1], &last))
	case len(f.kit.State("").Faults) > 0 && f.kit.State("").Faults[0].Kind == faults.StaleRead:
		return // the item may be gone
	default:
		get := fmt.Sprintf(`{"TableName":"orders","Key":{"p":%s,"s":%s}}`, key["p"], key["s"])
		_ = json.Unmarshal(f.call("GetItem", get)["Item"], &last) // without an item, last stays empty
	}
	for name, value := range key {
		if string(last[name]) != string(value) {
			f.t.Fatalf("%s: the page ends at %s, which it has not read", read, response["LastEvaluatedKey"])
		}
	}
}

// readAll returns the items of all pages, and the size of each page.
func (f *fixture) readAll(read [2]string) (items []string, sizes []int) {
	f.t.Helper()
	from, to := "LastEvaluatedKey", "ExclusiveStartKey"
	if read[0] == "ExecuteStatement" {
		from, to = "NextToken", "NextToken"
	}
	for start, seen := "", map[string]bool{}; !seen[start]; {
		seen[start] = true
		response := f.call(read[0], "{"+read[1]+start+"}")
		var page []json.RawMessage
		must.Succeed(f.t, json.Unmarshal(response["Items"], &page))
		f.checkLastKey(read, response, page)
		for _, it := range page {
			items = append(items, string(it))
		}
		if sizes = append(sizes, len(page)); response[from] == nil {
			return items, sizes
		}
		start = fmt.Sprintf(`,%q:%s`, to, response[from])
	}
	f.t.Fatalf("%s does not progress", read)
	return nil, nil
}

func startWithTables(t *testing.T) *fixture {
	f := start(t, nil)
	f.call("CreateTable", `{"TableName":"simple","BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"p","KeyType":"HASH"}],
		"AttributeDefinitions":[{"AttributeName":"p","AttributeType":"N"}]}`)
	f.call("CreateTable", `{"TableName":"numbers","BillingMode":"PAY_PER_REQUEST",
		"KeySchema":[{"AttributeName":"p","KeyType":"HASH"},{"AttributeName":"s","KeyType":"RANGE"}],
		"AttributeDefinitions":[{"AttributeName":"p","AttributeType":"B"},{"AttributeName":"s","AttributeType":"N"}]}`)
	return f
}

// change makes random writes of every kind. padding makes the items large.
func (f *fixture) change(random *rand.Rand, n, padding int) {
	for range n {
		key := fmt.Sprintf(`"p":{"S":"%c"},"s":{"S":"order#%d"}`, 'a'+random.IntN(2), random.IntN(20))
		rest := fmt.Sprintf(`,"g":{"S":"%c"},"n":{"N":"%d"},"pad":{"S":%q}`, 'a'+random.IntN(2), random.IntN(10), strings.Repeat("x", padding))
		switch i := random.IntN(20); random.IntN(5) {
		case 0:
			f.call("DeleteItem", `{"TableName":"orders","Key":{`+key+`}}`)
		case 1:
			f.call("UpdateItem", `{"TableName":"orders","Key":{`+key+`},"UpdateExpression":"REMOVE g"}`)
		case 2:
			f.call("TransactWriteItems", `{"TransactItems":[{"Put":{"TableName":"orders","Item":{`+key+rest+`}}}]}`)
		default:
			f.call("BatchWriteItem", fmt.Sprintf(`{"RequestItems":{"orders":[{"PutRequest":{"Item":{%s}}}],
				"simple":[{"PutRequest":{"Item":{"p":{"N":"%d"}}}}],"numbers":[{"PutRequest":{"Item":{"p":{"B":"AQ=="},"s":{"N":"%[2]d"}}}}]}}`, key+rest, i))
		}
	}
}

func TestShortAndEmptyPagesLoseNothing(t *testing.T) {
	t.Parallel()
	f := startWithTables(t)
	f.change(rand.New(rand.NewPCG(1, 1)), 80, 0)
	for _, read := range reads {
		want, whole := f.readAll(read)
		for _, kind := range []faults.Kind{faults.ShortPage, faults.EmptyPage} {
			f.inject(faults.Rule{Kind: kind, Count: 8})
			before := len(f.logged())
			got, sizes := f.readAll(read)
			f.kit.ClearFaults("")
			if !slices.Equal(got, want) {
				t.Errorf("%s %s:\n%s, want\n%s", kind, read, got, want)
			}
			// Only a filter can empty a page. Those for an absent attribute do in any order of the items.
			injected, filtered := len(f.logged())-before, hasFilter(read)
			ok := len(sizes) > 1 && (sizes[0] < whole[0] || filtered)
			if kind == faults.EmptyPage {
				ok = slices.Max(append([]int{0}, sizes[:injected]...)) == 0 && (injected == 0 || filtered) && (injected == 8 || !strings.Contains(read[1], "absent"))
			}
			if !ok {
				t.Errorf("%s %s: %d faults gave pages of %v items, and none gave %v", kind, read, injected, sizes, whole)
			}
		}
	}
}

func TestStaleReadsSeeTheEarlierTable(t *testing.T) {
	t.Parallel()
	for _, padding := range []int{0, 50_000} { // the second makes pages end at their size limit
		f, random := startWithTables(t), rand.New(rand.NewPCG(2, 2))
		f.change(random, 60, padding)
		var before [][]string
		for _, read := range reads {
			items, _ := f.readAll(read)
			before = append(before, items)
		}
		f.inject(faults.Rule{Kind: faults.StaleRead, Count: 1000})
		f.change(random, 40, padding)
		for i, read := range reads {
			if got, _ := f.readAll(read); !slices.Equal(got, before[i]) {
				t.Errorf("%s:\n%.100s, want\n%.100s", read, got, before[i])
			}
		}
		consistent, _ := f.readAll([2]string{"Scan", `"TableName":"orders","ConsistentRead":true`})
		f.kit.ClearFaults("")
		if now, _ := f.readAll([2]string{"Scan", `"TableName":"orders"`}); !slices.Equal(consistent, now) {
			t.Error("a consistent read is stale")
		}
	}
}

func TestStalePageSkipsPagesOfNewItems(t *testing.T) {
	t.Parallel()
	f := start(t, nil)
	f.put(order(10))
	f.inject(faults.Rule{Kind: faults.StaleRead, Count: 1000})
	for i := range 7 {
		it := order(i)
		it["pad"] = text(strings.Repeat("x", 390_000))
		f.put(it)
	}
	if items, _ := f.readAll(reads[0]); len(items) != 1 {
		t.Errorf("%d items", len(items))
	}
}

func TestStalenessOfTheMixtureEnds(t *testing.T) {
	t.Parallel()
	f := start(t, new(int64(1)))
	for i, end := range []func() error{
		func() error { return f.kit.AdvanceTime(t.Context(), "", time.Second) },
		func() error { return f.kit.Converge(t.Context(), "", time.Minute) },
	} {
		f.put(order(i))
		must.Succeed(t, end())
		for range 20 {
			if f.get(i, false) == nil {
				t.Fatalf("read %d is stale", i)
			}
		}
	}
}

func TestErrors(t *testing.T) {
	t.Parallel()
	f := start(t, nil)
	const (
		key      = `{"p":{"S":"a"},"s":{"S":"b"}}`
		put      = `{"TableName":"orders","Item":` + key + `}`
		get      = `{"TableName":"orders","Key":` + key + `}`
		update   = `{"Statement":"UPDATE orders SET x = 1 WHERE p = 'a' AND s = 'b'"}`
		transact = `{"ClientRequestToken":"t","TransactItems":[{"Put":` + put + `}]}`
	)
	f.call("PutItem", put)
	for _, c := range []struct {
		kind                  faults.Kind
		operation, body, want string
	}{
		{faults.Throttle, "PutItem", put, "TableWriteKeyRangeThroughputExceeded"},
		{faults.Throttle, "Scan", `{"TableName":"orders","IndexName":"by-g"}`, "IndexReadKeyRangeThroughputExceeded"},
		{faults.Throttle, "Scan", `{"TableName":"orders","IndexName":"by-n"}`, "TableReadKeyRangeThroughputExceeded"},
		{faults.Throttle, "BatchGetItem", `{"RequestItems":{"orders":{"Keys":[` + key + `]}}}`, "TableReadKeyRangeThroughputExceeded"},
		{faults.Throttle, "BatchWriteItem", `{"RequestItems":{"orders":[{"PutRequest":{"Item":` + key + `}}]}}`, "ThrottlingException"},
		{faults.Throttle, "ExecuteStatement", update, "ThrottlingException"},
		{faults.Throttle, "ExecuteTransaction", `{"TransactStatements":[` + update + `]}`, "ThrottlingException"},
		{faults.Conflict, "PutItem", put, "TransactionConflictException"},
		{faults.Conflict, "ExecuteStatement", update, "TransactionConflictException"},
		{faults.Conflict, "TransactGetItems", `{"TransactItems":[{"Get":` + get + `}]}`, "[TransactionConflict]"},
		{faults.Conflict, "ExecuteTransaction", `{"TransactStatements":[` + update + `]}`, "[TransactionConflict]"},
		{faults.ErrorAfterWrite, "BatchExecuteStatement", `{"Statements":[` + update + `]}`, "InternalServerError"},
		{faults.Conflict, "TransactWriteItems", transact, "[TransactionConflict]"},
	} {
		f.inject(faults.Rule{Kind: c.kind, Operation: c.operation, Table: "orders"})
		if _, response := f.try(c.operation, c.body); !strings.Contains(fmt.Sprintf("%s", response), c.want) {
			t.Errorf("%s in %s: %s, want %s", c.kind, c.operation, response, c.want)
		}
		f.call(c.operation, c.body)
	}

	// None of these requests can have its fault, so none uses it up.
	for _, kind := range []faults.Kind{faults.Conflict, faults.Unprocessed} {
		f.inject(faults.Rule{Kind: kind})
	}
	f.inject(faults.Rule{Kind: faults.Throttle, Table: "others"})
	f.inject(faults.Rule{Kind: faults.Throttle, Operation: "DeleteItem"})
	f.inject(faults.Rule{Kind: faults.Throttle, AccessKey: "other"})
	f.call("TransactWriteItems", transact) // it has committed
	f.call("BatchWriteItem", `{"RequestItems":{"orders":[{"PutRequest":{"Item":`+key+`}}]}}`)
	if status, _ := f.try("DeleteItem", `{"TableName":"orders","Key":{}}`); status != http.StatusBadRequest || len(f.kit.State("").Faults) != 5 {
		t.Errorf("status %d, and the faults %v are left", status, f.kit.State("").Faults)
	}
	f.kit.ClearFaults("")
	f.inject(faults.Rule{Kind: faults.ErrorAfterWrite})
	if _, response := f.try("DeleteItem", `{"TableName":"orders","Key":`+key+`,"ConditionExpression":"attribute_not_exists(p)"}`); len(f.kit.State("").Faults) != 1 {
		t.Errorf("a write without effect has used the fault up: %s", response)
	}
}

func TestSeedFixesTheOrderOfAScan(t *testing.T) {
	order := func(seed int64) (keys string) {
		f := start(t, &seed)
		for i := range 20 {
			must.Get(f.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: orders, Item: attributes{"p": text(fmt.Sprint(i)), "s": text("s")}}))
		}
		for pages := dynamodb.NewScanPaginator(f, &dynamodb.ScanInput{TableName: orders, ConsistentRead: new(true)}); pages.HasMorePages(); {
			for _, it := range must.Get(pages.NextPage(t.Context())).Items {
				keys += it["p"].(*types.AttributeValueMemberS).Value + " "
			}
		}
		return keys
	}
	if first := order(1); order(1) != first || order(2) == first {
		t.Errorf("the order %sdoes not follow from the seed", first)
	}
}

func TestPageFaultWaitsForAQueryThatCanHaveIt(t *testing.T) {
	f := start(t, nil)
	f.call("PutItem", `{"TableName":"orders","Item":{"p":{"S":"a"},"s":{"S":"a"}}}`)
	f.inject(faults.Rule{Kind: faults.ShortPage})
	query := func(condition string) map[string]json.RawMessage {
		return f.call("Query", `{"TableName":"orders","KeyConditionExpression":"`+condition+`","ExpressionAttributeValues":{":a":{"S":"a"}}}`)
	}
	if query("p = :a AND s = :a"); len(f.logged()) > 0 {
		t.Errorf("a fault without an effect was logged: %q", f.logged())
	}
	if query("p = :a")["LastEvaluatedKey"] == nil {
		t.Error("the fault was used up")
	}
}
