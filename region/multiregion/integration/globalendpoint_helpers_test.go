package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	smithy "github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/multiregion/routing"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// via returns a client that signs for a region, calls a node's global endpoint, and does not retry.
func via(d *processtest.Deployment, node, region string) *dynamodb.Client {
	return viaAs(d, node, region, "key")
}

func viaAs(d *processtest.Deployment, node, region, key string) *dynamodb.Client {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return d.Net.Dial(ctx, officeIP, address)
	}
	return dynamodb.New(dynamodb.Options{
		Region: region, BaseEndpoint: aws.String("http://" + d.At(node).RoutingAddress()), RetryMaxAttempts: 1,
		HTTPClient:  &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}},
		Credentials: credentials.NewStaticCredentialsProvider(key, "secret", ""),
	})
}

func regionOf(metadata smithy.Metadata) string {
	return middleware.GetRawResponse(metadata).(*smithyhttp.Response).Header.Get(routing.RegionHeader)
}

// increment adds one to a counter, and returns its new value and the region that has served the request.
func increment(ctx context.Context, c *dynamodb.Client, table, k string) (int, string, error) {
	out, err := c.UpdateItem(ctx, &dynamodb.UpdateItemInput{
		TableName: &table, Key: key(k), UpdateExpression: new("ADD n :one"), ExpressionAttributeValues: one, ReturnValues: types.ReturnValueAllNew,
	})
	if err != nil {
		return 0, "", err
	}
	return counter(out.Attributes), regionOf(out.ResultMetadata), nil
}

var one = processtest.Item{":one": &types.AttributeValueMemberN{Value: "1"}}

// incrementBoth adds one to two counters of orders in a transaction.
func incrementBoth(ctx context.Context, c *dynamodb.Client, k, token string, options ...func(*dynamodb.Options)) error {
	return updateBoth(ctx, c, k, token, "ADD n :one", options...)
}

func updateBoth(ctx context.Context, c *dynamodb.Client, k, token, update string, options ...func(*dynamodb.Options)) error {
	in := &dynamodb.TransactWriteItemsInput{ClientRequestToken: &token}
	for _, k := range []string{k, k + "'s twin"} {
		in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Update: &types.Update{
			TableName: new("orders"), Key: key(k), UpdateExpression: &update, ExpressionAttributeValues: one,
		}})
	}
	_, err := c.TransactWriteItems(ctx, in, options...)
	return err
}

func read(ctx context.Context, c *dynamodb.Client, table, k string) (int, error) {
	out, err := c.GetItem(ctx, &dynamodb.GetItemInput{TableName: &table, Key: key(k), ConsistentRead: new(true)})
	if err != nil {
		return 0, err
	}
	return counter(out.Item), nil
}

func counter(item processtest.Item) int {
	n, _ := item["n"].(*types.AttributeValueMemberN)
	if n == nil {
		return 0
	}
	return must.Get(strconv.Atoi(n.Value))
}

func servedBy(t *testing.T, c *dynamodb.Client, table, want string) {
	t.Helper()
	if _, region, err := increment(t.Context(), c, table, "probe"); err != nil || region != want {
		t.Fatalf("a write to %s was served by %q, want %s: %v", table, region, want, err)
	}
}

func failsWith(t *testing.T, err error, text string) {
	t.Helper()
	contains(t, fmt.Sprint(err), text)
}

func distance(d *processtest.Deployment, roundTrip time.Duration, regions ...string) {
	for _, a := range regions {
		for _, b := range regions {
			for _, x := range d.NodesOf(a) {
				for _, y := range d.NodesOf(b) {
					if a != b {
						d.Net.SetDelay(x, y, roundTrip/2, 0)
					}
				}
			}
		}
	}
}

// assignments returns what a region's status says of the clients, such as "eu>us".
func assignments(t *testing.T, d *processtest.Deployment, at string) (text string) {
	t.Helper()
	var s struct{ Clients []status.Assignment }
	must.Succeed(t, json.Unmarshal([]byte(call(t, d, at, "GET /status", 200)), &s))
	for _, a := range s.Clients {
		text += a.Region + ">" + a.ServedBy
	}
	return text
}

// counting is a set of clients that sign for eu. Each has its own counter, which it raises and reads back through changing nodes.
type counting struct {
	t       *testing.T
	clients []*dynamodb.Client
	pause   time.Duration
	stop    chan struct{}
	running sync.WaitGroup

	mu      sync.Mutex
	longest time.Duration
	counts  map[string]int
}

func startCounting(t *testing.T, d *processtest.Deployment, pause time.Duration, nodes ...string) *counting {
	c := &counting{t: t, pause: pause, stop: make(chan struct{}), counts: map[string]int{}}
	for _, node := range nodes {
		c.clients = append(c.clients, via(d, node, "eu"))
	}
	ctx := t.Context()
	c.run("update", func(client *dynamodb.Client, k string, n int) error {
		got, _, err := increment(ctx, client, "orders", k)
		if err == nil && got != n {
			err = fmt.Errorf("the increment returned %d", got)
		}
		return err
	})
	c.run("transaction", func(client *dynamodb.Client, k string, n int) error {
		return incrementBoth(ctx, client, k, fmt.Sprint(k, n))
	})
	c.run("statement", func(client *dynamodb.Client, k string, n int) error {
		text := "UPDATE orders SET n = n + 1 WHERE pk = '" + k + "'"
		if n == 1 {
			text = "INSERT INTO orders VALUE {'pk': '" + k + "', 'n': 1}"
		}
		out, err := client.BatchExecuteStatement(ctx, &dynamodb.BatchExecuteStatementInput{Statements: []types.BatchStatementRequest{{Statement: &text}}})
		if err == nil && out.Responses[0].Error != nil {
			err = fmt.Errorf("%s", out.Responses[0].Error.Code)
		}
		return err
	})
	c.run("batch", func(client *dynamodb.Client, k string, n int) error {
		var writes []types.WriteRequest
		for _, k := range []string{k, k + "1", k + "2", k + "3"} {
			writes = append(writes, types.WriteRequest{PutRequest: &types.PutRequest{Item: processtest.Item{
				"pk": processtest.S(k), "n": &types.AttributeValueMemberN{Value: strconv.Itoa(n)}, "large": processtest.S(fmt.Sprintf("%5000d", n)),
			}}})
		}
		out, err := client.BatchWriteItem(ctx, &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{"orders": writes}})
		if err == nil && len(out.UnprocessedItems) > 0 {
			err = fmt.Errorf("%d unprocessed items", len(out.UnprocessedItems["orders"]))
		}
		return err
	})
	return c
}

func (c *counting) run(k string, raise func(client *dynamodb.Client, k string, to int) error) {
	c.running.Go(func() {
		for n := 1; ; n++ {
			select {
			case <-c.stop:
				return
			case <-time.After(c.pause):
			}
			began := time.Now()
			err := raise(c.clients[n%len(c.clients)], k, n)
			raised := time.Now()
			got := n
			if err == nil {
				got, err = read(c.t.Context(), c.clients[n/2%len(c.clients)], "orders", k)
			}
			if err != nil || got != n {
				c.t.Errorf("%s %d at %v: read %d: %v", k, n, began, got, err)
				return
			}
			c.mu.Lock()
			c.counts[k], c.longest = n, max(c.longest, raised.Sub(began), time.Since(raised))
			c.mu.Unlock()
		}
	})
}

// finish checks that all regions have the exact counts, and no conflict.
func (c *counting) finish(d *processtest.Deployment, regions ...string) {
	c.t.Helper()
	close(c.stop)
	c.running.Wait()
	call(c.t, d, regions[0], "POST /replication/orders/wait", 200)
	for _, region := range regions {
		for k, want := range c.counts {
			if got, err := read(c.t.Context(), d.At(region).Client, "orders", k); got != want {
				c.t.Errorf("%s has %s = %d, want %d: %v", region, k, got, want, err)
			}
		}
		var log struct{ Conflicts []json.RawMessage }
		text := call(c.t, d, region, "GET /conflicts/orders", 200)
		if must.Succeed(c.t, json.Unmarshal([]byte(text), &log)); len(log.Conflicts) > 0 {
			c.t.Errorf("%s has conflicts: %s", region, text)
		}
	}
}

// readBoth reads an item of each table in one transaction.
func readBoth(t *testing.T, c *dynamodb.Client, tables ...string) error {
	in := &dynamodb.TransactGetItemsInput{}
	for _, table := range tables {
		in.TransactItems = append(in.TransactItems, types.TransactGetItem{Get: &types.Get{TableName: &table, Key: key("a")}})
	}
	_, err := c.TransactGetItems(t.Context(), in)
	return err
}

func withIndex(in *dynamodb.CreateTableInput) {
	in.AttributeDefinitions = append(in.AttributeDefinitions, types.AttributeDefinition{AttributeName: new("group"), AttributeType: types.ScalarAttributeTypeS})
	in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
		IndexName: new("groups"), KeySchema: []types.KeySchemaElement{{AttributeName: new("group"), KeyType: types.KeyTypeHash}},
		Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
	}}
}

// pagers returns functions that each read the next page of orders, and report whether there is another.
func pagers(t *testing.T, c *dynamodb.Client) map[string]func() ([]processtest.Item, bool) {
	scan := func(index *string) func() ([]processtest.Item, bool) {
		in := &dynamodb.ScanInput{TableName: new("orders"), IndexName: index, Limit: new(int32(7))}
		return func() ([]processtest.Item, bool) {
			out, err := c.Scan(t.Context(), in)
			must.Succeed(t, err)
			in.ExclusiveStartKey = out.LastEvaluatedKey
			return out.Items, out.LastEvaluatedKey != nil
		}
	}
	statement := func(text string) func() ([]processtest.Item, bool) {
		in := &dynamodb.ExecuteStatementInput{Statement: &text, Limit: new(int32(7))}
		return func() ([]processtest.Item, bool) {
			out, err := c.ExecuteStatement(t.Context(), in)
			must.Succeed(t, err)
			in.NextToken = out.NextToken
			return out.Items, out.NextToken != nil
		}
	}
	return map[string]func() ([]processtest.Item, bool){
		"Scan": scan(nil), "Scan of an index": scan(new("groups")),
		"SELECT": statement("SELECT * FROM orders"), "SELECT of an index": statement(`SELECT * FROM "orders"."groups"`),
	}
}
