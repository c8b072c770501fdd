package faults_test

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/internal/faults"
	"github.com/roundtabledb/roundtable/cmd/internal/testkit"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const region = "us-east-1"

var orders = aws.String("orders")

type attributes = map[string]types.AttributeValue

// fixture is a region with the table orders: partition key p, sort key s, and two indexes.
type fixture struct {
	*dynamodb.Client
	t   *testing.T
	kit *testkit.Kit

	mu  sync.Mutex
	log strings.Builder
}

func (f *fixture) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(line)
}

// logged returns the log without its times.
func (f *fixture) logged() (lines []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for line := range strings.Lines(f.log.String()) {
		_, rest, _ := strings.Cut(line, " ")
		lines = append(lines, rest)
	}
	return lines
}

func start(t *testing.T, seed *int64, exclude ...faults.Kind) *fixture {
	f := &fixture{t: t}
	f.kit = must.Get(testkit.Start(t.Context(), testkit.Options{
		Regions: []string{region}, Fatal: func(err error) { t.Error(err) }, Logger: slog.New(slog.DiscardHandler),
		Faults: faults.Options{Seed: seed, Exclude: exclude, Logger: slog.New(slog.NewTextHandler(f, nil))},
	}))
	t.Cleanup(func() { must.Succeed(t, f.kit.Close()) })
	f.Client = dynamodb.New(dynamodb.Options{
		Region: region, BaseEndpoint: aws.String(f.kit.Endpoints().Endpoint), Credentials: credentials.NewStaticCredentialsProvider("test", "test", ""),
		// The SDK's three attempts, without its pauses.
		Retryer: retry.AddWithMaxBackoffDelay(retry.NewStandard(), time.Millisecond),
	})
	f.call("CreateTable", `{"TableName":"orders","BillingMode":"PAY_PER_REQUEST",
		"KeySchema":[{"AttributeName":"p","KeyType":"HASH"},{"AttributeName":"s","KeyType":"RANGE"}],
		"AttributeDefinitions":[{"AttributeName":"p","AttributeType":"S"},{"AttributeName":"s","AttributeType":"S"},
			{"AttributeName":"g","AttributeType":"S"},{"AttributeName":"n","AttributeType":"N"}],
		"GlobalSecondaryIndexes":[{"IndexName":"by-g","KeySchema":[{"AttributeName":"g","KeyType":"HASH"}],"Projection":{"ProjectionType":"KEYS_ONLY"}}],
		"LocalSecondaryIndexes":[{"IndexName":"by-n","Projection":{"ProjectionType":"ALL"},
			"KeySchema":[{"AttributeName":"p","KeyType":"HASH"},{"AttributeName":"n","KeyType":"RANGE"}]}]}`)
	return f
}

// try sends a request once, without an SDK.
func (f *fixture) try(operation, body string) (status int, response map[string]json.RawMessage) {
	f.t.Helper()
	e := dynamo.Endpoint{
		URL: f.kit.Endpoints().Endpoint, Region: region, Client: http.DefaultClient, Credentials: aws.Credentials{AccessKeyID: "test", SecretAccessKey: "test"},
	}
	status, text, err := e.Call(f.t.Context(), "DynamoDB_20120810."+operation, body)
	must.Succeed(f.t, errors.Join(err, json.Unmarshal(text, &response)))
	return status, response
}

func (f *fixture) call(operation, body string) map[string]json.RawMessage {
	f.t.Helper()
	status, response := f.try(operation, body)
	if status != http.StatusOK {
		f.t.Fatalf("%s %s: %s", operation, body, response)
	}
	return response
}

func (f *fixture) inject(r faults.Rule) {
	f.t.Helper()
	must.Succeed(f.t, f.kit.InjectFault(f.t.Context(), r))
}

func text(s string) types.AttributeValue { return &types.AttributeValueMemberS{Value: s} }

func number[N int | int64](n N) types.AttributeValue {
	return &types.AttributeValueMemberN{Value: strconv.FormatInt(int64(n), 10)}
}

func numberOf(it attributes) int {
	if n, ok := it["n"].(*types.AttributeValueMemberN); ok {
		return must.Get(strconv.Atoi(n.Value))
	}
	return -1
}

func key(i int) attributes {
	return attributes{"p": text("a"), "s": text("order#" + strconv.Itoa(100+i))}
}

func order(i int) attributes {
	it := key(i)
	it["g"], it["n"] = text("open"), number(i)
	return it
}

func (f *fixture) put(items ...attributes) {
	for _, it := range items {
		must.Get(f.PutItem(f.t.Context(), &dynamodb.PutItemInput{TableName: orders, Item: it}))
	}
}

func (f *fixture) fill(n int) {
	for i := range n {
		f.put(order(i))
	}
}

func (f *fixture) get(i int, consistent bool) attributes {
	return must.Get(f.GetItem(f.t.Context(), &dynamodb.GetItemInput{TableName: orders, Key: key(i), ConsistentRead: &consistent})).Item
}

func allOrders() *dynamodb.QueryInput {
	return &dynamodb.QueryInput{
		TableName: orders, KeyConditionExpression: aws.String("p = :p"), ExpressionAttributeValues: attributes{":p": text("a")}, ConsistentRead: aws.Bool(true),
	}
}

// laterOrders has a filter that rejects the first order.
func laterOrders() *dynamodb.QueryInput {
	in := allOrders()
	in.FilterExpression, in.ExpressionAttributeValues[":n"] = aws.String("n > :n"), number(0)
	return in
}

// The following methods are what a correct application does.

func (f *fixture) queryAll(in *dynamodb.QueryInput) (items []attributes) {
	for pages := dynamodb.NewQueryPaginator(f, in); pages.HasMorePages(); {
		items = append(items, must.Get(pages.NextPage(f.t.Context())).Items...)
	}
	return items
}

func puts(n int) map[string][]types.WriteRequest {
	var writes []types.WriteRequest
	for i := range n {
		writes = append(writes, types.WriteRequest{PutRequest: &types.PutRequest{Item: order(i)}})
	}
	return map[string][]types.WriteRequest{*orders: writes}
}

func (f *fixture) writeAll(left map[string][]types.WriteRequest) {
	for len(left) > 0 {
		before := len(left[*orders])
		left = must.Get(f.BatchWriteItem(f.t.Context(), &dynamodb.BatchWriteItemInput{RequestItems: left})).UnprocessedItems
		if len(left[*orders]) >= before {
			f.t.Fatal("a batch has written nothing")
		}
	}
}

func gets(n int) map[string]types.KeysAndAttributes {
	var keys []attributes
	for i := range n {
		keys = append(keys, key(i))
	}
	return map[string]types.KeysAndAttributes{*orders: {Keys: keys, ConsistentRead: aws.Bool(true)}}
}

// getsAll reports whether it finds the first n orders, each under its key.
func (f *fixture) getsAll(n int) bool {
	found := map[string]int{}
	for left := gets(n); len(left) > 0; {
		out := must.Get(f.BatchGetItem(f.t.Context(), &dynamodb.BatchGetItemInput{RequestItems: left}))
		if len(out.Responses[*orders]) == 0 {
			f.t.Fatal("a batch has read nothing")
		}
		for _, it := range out.Responses[*orders] {
			found[it["s"].(*types.AttributeValueMemberS).Value] = numberOf(it)
		}
		left = out.UnprocessedKeys
	}
	for i := range n {
		if got, ok := found["order#"+strconv.Itoa(100+i)]; !ok || got != i {
			return false
		}
	}
	return true
}

// increment adds 1 to an order in a transaction, for which the SDK makes a token.
func (f *fixture) increment(i int) error {
	_, err := f.TransactWriteItems(f.t.Context(), &dynamodb.TransactWriteItemsInput{TransactItems: []types.TransactWriteItem{{Update: &types.Update{
		TableName: orders, Key: key(i), UpdateExpression: aws.String("ADD n :one"), ExpressionAttributeValues: attributes{":one": number(1)},
	}}}})
	return err
}
