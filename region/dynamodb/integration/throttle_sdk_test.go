package integration

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

func enforcing(regions map[string]int) processtest.Options {
	return processtest.Options{Regions: regions, Configure: func(c *process.Config) { c.Node.Throttling = catalog.ThrottlingEnforce }}
}

func atMost(units int64) func(*dynamodb.CreateTableInput) {
	return func(in *dynamodb.CreateTableInput) {
		in.OnDemandThroughput = &types.OnDemandThroughput{MaxReadRequestUnits: &units, MaxWriteRequestUnits: &units}
	}
}

func withProvisionedIndex(units int64) func(*dynamodb.CreateTableInput) {
	return func(in *dynamodb.CreateTableInput) {
		in.AttributeDefinitions = append(in.AttributeDefinitions, types.AttributeDefinition{AttributeName: aws.String("g"), AttributeType: "S"})
		in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
			IndexName: aws.String("by-g"), KeySchema: []types.KeySchemaElement{{AttributeName: aws.String("g"), KeyType: "HASH"}},
			Projection: &types.Projection{ProjectionType: "ALL"}, ProvisionedThroughput: throughput(units, units),
		}}
	}
}

func key(pk string) processtest.Item { return processtest.Item{"pk": processtest.S(pk)} }

// large is an item of about 390 write and 98 read units. One access puts a bucket of one unit a
// second into debt for longer than a test takes.
func large(pk string) processtest.Item {
	return processtest.Item{"pk": processtest.S(pk), "g": processtest.S("g"), "v": processtest.S(strings.Repeat("v", 399_000))}
}

// errOf drops the output of an SDK call.
func errOf[T any](_ T, err error) error { return err }

func put(n *processtest.Node, table string, it processtest.Item) error {
	return errOf(n.Client.PutItem(context.Background(), &dynamodb.PutItemInput{TableName: &table, Item: it}))
}

func get(n *processtest.Node, table, pk string) error {
	return errOf(n.Client.GetItem(context.Background(), &dynamodb.GetItemInput{TableName: &table, Key: key(pk), ConsistentRead: aws.Bool(true)}))
}

func setMode(n *processtest.Node, table, mode string) error {
	return errOf(n.Client.TagResource(context.Background(), &dynamodb.TagResourceInput{
		ResourceArn: aws.String(arnPrefix + table), Tags: []types.Tag{{Key: aws.String(catalog.ThrottlingTag), Value: &mode}},
	}))
}

// describeError is an error's code, and its throttling or cancellation reasons.
func describeError(err error) string {
	var (
		api      smithy.APIError
		exceeded *types.ProvisionedThroughputExceededException
		limited  *types.ThrottlingException
		canceled *types.TransactionCanceledException
		reasons  []types.ThrottlingReason
	)
	if !errors.As(err, &api) {
		return fmt.Sprint(err)
	}
	s := api.ErrorCode()
	switch {
	case errors.As(err, &exceeded):
		reasons = exceeded.ThrottlingReasons
	case errors.As(err, &limited):
		reasons = limited.ThrottlingReasons
	case errors.As(err, &canceled):
		for _, r := range canceled.CancellationReasons {
			s += " " + *r.Code
		}
	}
	for _, r := range reasons {
		s += " " + *r.Reason + " " + strings.TrimPrefix(*r.Resource, arnPrefix)
	}
	return s
}

const served = "<nil>"

func expectOutcome(t *testing.T, what string, err error, want string) {
	t.Helper()
	if got := describeError(err); got != want {
		t.Errorf("%s: got %s, want %s", what, got, want)
	}
}

// exhaust uses up a table's read and write capacity of one unit a second.
func exhaust(t *testing.T, n *processtest.Node, table string) {
	t.Helper()
	expectOutcome(t, "the first write", put(n, table, large("large")), served)
	expectOutcome(t, "the first read", get(n, table, "large"), served)
}

func TestThrottlingOfOperations(t *testing.T) {
	processtest.Run(t, enforcing(nil), func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("empty", provisioned(1))
		n.CreateTable("free")
		exhaust(t, n, "empty")
		checkRejections(t, n)
		checkPartialBatches(t, n)

		expectOutcome(t, "an unknown mode", setMode(n, "empty", "on"), "ValidationException")
		for _, mode := range []string{"observe", "off"} {
			expectOutcome(t, "tagging", setMode(n, "empty", mode), served)
			if items := n.Scan("empty"); len(items) != 1 {
				t.Errorf("in mode %s the table has %d items, but only one write was admitted", mode, len(items))
			}
		}
		if items := n.Scan("free"); len(items) != 1 {
			t.Errorf("the other table has %d items, want only that of the batch", len(items))
		}
		expectOutcome(t, "untagging", errOf(n.Client.UntagResource(t.Context(), &dynamodb.UntagResourceInput{
			ResourceArn: aws.String(arnPrefix + "empty"), TagKeys: []string{catalog.ThrottlingTag},
		})), served)
		expectOutcome(t, "without the tag", put(n, "empty", key("a")), "ProvisionedThroughputExceededException TableWriteProvisionedThroughputExceeded empty")
	})
}

func putRequest(pk string) []types.WriteRequest {
	return []types.WriteRequest{{PutRequest: &types.PutRequest{Item: key(pk)}}}
}

func checkRejections(t *testing.T, n *processtest.Node) {
	const (
		read     = "ProvisionedThroughputExceededException TableReadProvisionedThroughputExceeded empty"
		write    = "ProvisionedThroughputExceededException TableWriteProvisionedThroughputExceeded empty"
		canceled = "TransactionCanceledException None ProvisionedThroughputExceeded"
	)
	ctx, c, empty, free := t.Context(), n.Client, aws.String("empty"), aws.String("free")
	expectOutcome(t, "PutItem", put(n, "empty", key("a")), write)
	expectOutcome(t, "GetItem", get(n, "empty", "a"), read)
	expectOutcome(t, "an invalid PutItem", put(n, "empty", processtest.Item{"other": processtest.S("a")}), "ValidationException")
	expectOutcome(t, "UpdateItem", errOf(c.UpdateItem(ctx, &dynamodb.UpdateItemInput{TableName: empty, Key: key("a")})), write)
	expectOutcome(t, "DeleteItem", errOf(c.DeleteItem(ctx, &dynamodb.DeleteItemInput{TableName: empty, Key: key("large")})), write)
	expectOutcome(t, "Scan", errOf(c.Scan(ctx, &dynamodb.ScanInput{TableName: empty})), read)
	expectOutcome(t, "Query", errOf(c.Query(ctx, &dynamodb.QueryInput{
		TableName: empty, KeyConditionExpression: aws.String("pk = :a"), ExpressionAttributeValues: processtest.Item{":a": processtest.S("a")},
	})), read)
	expectOutcome(t, "BatchWriteItem", errOf(c.BatchWriteItem(ctx, &dynamodb.BatchWriteItemInput{
		RequestItems: map[string][]types.WriteRequest{"empty": putRequest("a")},
	})), write)
	expectOutcome(t, "BatchGetItem", errOf(c.BatchGetItem(ctx, &dynamodb.BatchGetItemInput{
		RequestItems: map[string]types.KeysAndAttributes{"empty": {Keys: []processtest.Item{key("a"), key("b")}}},
	})), read)
	expectOutcome(t, "TransactWriteItems", errOf(c.TransactWriteItems(ctx, &dynamodb.TransactWriteItemsInput{TransactItems: []types.TransactWriteItem{
		{Put: &types.Put{TableName: free, Item: key("t")}}, {Put: &types.Put{TableName: empty, Item: key("t")}},
	}})), canceled)
	expectOutcome(t, "TransactGetItems", errOf(c.TransactGetItems(ctx, &dynamodb.TransactGetItemsInput{TransactItems: []types.TransactGetItem{
		{Get: &types.Get{TableName: free, Key: key("t")}}, {Get: &types.Get{TableName: empty, Key: key("t")}},
	}})), canceled)
	for _, s := range [][2]string{{`SELECT * FROM "%s" WHERE pk = 's'`, read}, {`INSERT INTO "%s" VALUE {'pk':'s'}`, write}} {
		ofFree, ofEmpty := aws.String(fmt.Sprintf(s[0], "free")), aws.String(fmt.Sprintf(s[0], "empty"))
		expectOutcome(t, *ofEmpty, errOf(c.ExecuteStatement(ctx, &dynamodb.ExecuteStatementInput{Statement: ofEmpty})), s[1])
		expectOutcome(t, "ExecuteTransaction", errOf(c.ExecuteTransaction(ctx, &dynamodb.ExecuteTransactionInput{
			TransactStatements: []types.ParameterizedStatement{{Statement: ofFree}, {Statement: ofEmpty}},
		})), canceled)
	}
}

func checkPartialBatches(t *testing.T, n *processtest.Node) {
	written, err := n.Client.BatchWriteItem(t.Context(), &dynamodb.BatchWriteItemInput{
		RequestItems: map[string][]types.WriteRequest{"empty": putRequest("b"), "free": putRequest("b")},
	})
	if err != nil || len(written.UnprocessedItems) != 1 || len(written.UnprocessedItems["empty"]) != 1 {
		t.Fatalf("BatchWriteItem: %+v, %v", written, err)
	}
	keys := types.KeysAndAttributes{Keys: []processtest.Item{key("b")}}
	read, err := n.Client.BatchGetItem(t.Context(), &dynamodb.BatchGetItemInput{
		RequestItems: map[string]types.KeysAndAttributes{"empty": keys, "free": keys},
	})
	if err != nil || len(read.Responses["free"]) != 1 || len(read.UnprocessedKeys) != 1 || len(read.UnprocessedKeys["empty"].Keys) != 1 {
		t.Fatalf("BatchGetItem: %+v, %v", read, err)
	}
	for _, statement := range []string{`SELECT * FROM "%s" WHERE pk = 'b'`, `UPDATE "%s" SET n = 1 WHERE pk = 'b'`} {
		out, err := n.Client.BatchExecuteStatement(t.Context(), &dynamodb.BatchExecuteStatementInput{Statements: []types.BatchStatementRequest{
			{Statement: aws.String(fmt.Sprintf(statement, "empty"))}, {Statement: aws.String(fmt.Sprintf(statement, "free"))},
		}})
		if err != nil {
			t.Fatal(err)
		}
		if first := out.Responses[0].Error; first == nil || first.Code != "ProvisionedThroughputExceeded" || out.Responses[1].Error != nil {
			t.Errorf("%s: %+v", statement, out.Responses)
		}
	}
}

func TestThrottlingOfIndexesAndOnDemandTables(t *testing.T) {
	processtest.Run(t, enforcing(nil), func(t *testing.T, d *processtest.Deployment) {
		n, ctx := d.At("eu"), t.Context()
		n.CreateTable("indexed", provisioned(10_000), withProvisionedIndex(1))
		n.CreateTable("capped", atMost(1))
		n.CreateTable("hot")
		transact := func(tables ...string) error {
			in := new(dynamodb.TransactWriteItemsInput)
			for _, table := range tables {
				in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Put: &types.Put{TableName: &table, Item: large("large")}})
			}
			return errOf(n.Client.TransactWriteItems(ctx, in))
		}
		// Two tables take a two-phase commit, whose index units are known when it locks.
		expectOutcome(t, "the first writes", transact("indexed", "capped"), served)
		expectOutcome(t, "a write beside an exhausted index", put(n, "indexed", key("a")),
			"ProvisionedThroughputExceededException IndexWriteProvisionedThroughputExceeded indexed/index/by-g")
		d.Await("the transaction's last write", func() bool {
			out, err := n.Client.Scan(ctx, &dynamodb.ScanInput{TableName: aws.String("indexed")})
			return err == nil && out.Count == 1
		})
		scan := &dynamodb.ScanInput{TableName: aws.String("indexed"), IndexName: aws.String("by-g")}
		expectOutcome(t, "the first scan", errOf(n.Client.Scan(ctx, scan)), served)
		expectOutcome(t, "the second scan", errOf(n.Client.Scan(ctx, scan)),
			"ProvisionedThroughputExceededException IndexReadProvisionedThroughputExceeded indexed/index/by-g")
		expectOutcome(t, "a read of the table", get(n, "indexed", "large"), served)

		expectOutcome(t, "a write beyond the maximum", put(n, "capped", key("a")), "ThrottlingException TableWriteMaxOnDemandThroughputExceeded capped")
		expectOutcome(t, "a transaction beyond it", transact("hot", "capped"), "TransactionCanceledException None ThrottlingError")

		var err error
		for i := 0; i < 20 && err == nil; i++ {
			err = put(n, "hot", large("hot"))
		}
		expectOutcome(t, "a hot key", err, "ThrottlingException TableWriteKeyRangeThroughputExceeded hot")
		time.Sleep(time.Second)
		expectOutcome(t, "the key a second later", put(n, "hot", key("hot")), served)
	})
}

func TestLimitHoldsAcrossNodes(t *testing.T) {
	processtest.Run(t, enforcing(map[string]int{"eu": 3}), func(t *testing.T, d *processtest.Deployment) {
		d.At("eu-1").CreateTable("shared", provisioned(1))
		expectOutcome(t, "the first write", put(d.At("eu-1"), "shared", large("large")), served)
		// A bucket per node would admit 10 of these, five at each of the other nodes.
		admitted := 0
		for range 5 {
			time.Sleep(time.Second)
			for _, name := range d.NodesOf("eu") {
				if err := put(d.At(name), "shared", key("a")); err == nil {
					admitted++
				} else {
					expectOutcome(t, name, err, "ProvisionedThroughputExceededException TableWriteProvisionedThroughputExceeded shared")
				}
			}
		}
		if admitted > 3 {
			t.Errorf("%d writes were admitted while the table was in debt", admitted)
		}
	})
}

// The first attempt uses up the capacity, and its response may have been lost.
func TestRepeatedTransactionIsNotCanceled(t *testing.T) {
	processtest.Run(t, enforcing(map[string]int{"eu": 3}), func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu-1")
		transact := func(n *processtest.Node, token, value string, tables []string) error {
			in := &dynamodb.TransactWriteItemsInput{ClientRequestToken: &token}
			it := large("a")
			it["value"] = processtest.S(value)
			for _, table := range tables {
				in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Put: &types.Put{
					TableName: &table, Item: it, ConditionExpression: aws.String("attribute_not_exists(pk)"),
				}})
			}
			return errOf(n.Client.TransactWriteItems(t.Context(), in))
		}
		for _, tables := range [][]string{{"single"}, {"left", "right"}} {
			for _, table := range tables {
				n.CreateTable(table, provisioned(1))
			}
			token := "token-" + tables[0]
			expectOutcome(t, "the first attempt", transact(n, token, "a", tables), served)
			for _, name := range d.NodesOf("eu") {
				n := d.At(name)
				d.Await("throttling at "+name, func() bool { return describeError(put(n, tables[0], key("b"))) == writeExceeded+tables[0] })
				expectOutcome(t, "the repeat at "+name, transact(n, token, "a", tables), served)
				if got := describeError(transact(n, "other", "a", tables)); !strings.HasPrefix(got, "TransactionCanceledException ProvisionedThroughputExceeded") {
					t.Errorf("another token at %s: %s", name, got)
				}
				expectOutcome(t, "other values at "+name, transact(n, token, "changed", tables), "IdempotentParameterMismatchException")
			}
		}
	})
}

func TestThrottlingWithAReplicaOverride(t *testing.T) {
	processtest.Run(t, enforcing(map[string]int{"eu": 1, "us": 1}), func(t *testing.T, d *processtest.Deployment) {
		eu, us := d.At("eu"), d.At("us")
		eu.CreateTable("global")
		eu.AddReplicas("global", "us")
		expectOutcome(t, "the override", errOf(eu.Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName: aws.String("global"), ReplicaUpdates: []types.ReplicationGroupUpdate{{Update: &types.UpdateReplicationGroupMemberAction{
				RegionName: aws.String("us"), OnDemandThroughputOverride: &types.OnDemandThroughputOverride{MaxReadRequestUnits: aws.Int64(1)},
			}}},
		})), served)
		expectOutcome(t, "a write", put(eu, "global", large("large")), served)
		d.Await("the replica to throttle reads", func() bool {
			return strings.HasPrefix(describeError(get(us, "global", "large")), "ThrottlingException TableReadMaxOnDemandThroughputExceeded")
		})
		for range 3 {
			expectOutcome(t, "a read in the other region", get(eu, "global", "large"), served)
		}
	})
}

func TestThrottlingOfReplicas(t *testing.T) {
	processtest.Run(t, enforcing(map[string]int{"eu": 1, "us": 1, "ap": 1}), func(t *testing.T, d *processtest.Deployment) {
		eu, us := d.At("eu"), d.At("us")
		eu.CreateTable("global", atMost(1))
		eu.AddReplicas("global", "us")
		eu.CreateTable("strong", atMost(1))
		eu.MakeStrong("strong", "us", "ap")
		for _, table := range []string{"global", "strong"} {
			expectOutcome(t, "the first write in eu", put(eu, table, large("eu")), served)
			expectOutcome(t, "the second write in eu", put(eu, table, key("a")), "ThrottlingException TableWriteMaxOnDemandThroughputExceeded "+table)
			expectOutcome(t, "the first write in us", put(us, table, large("us")), served)
			if got := describeError(put(us, table, key("a"))); !strings.HasPrefix(got, "ThrottlingException") {
				t.Errorf("the second write to the replica of %s: %s", table, got)
			}
			d.Await("replication into an exhausted table", func() bool {
				out, err := eu.Client.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: &table, Key: key("us")})
				return err == nil && out.Item != nil
			})
		}
		expectOutcome(t, "a transaction on a strong table", errOf(eu.Client.TransactWriteItems(t.Context(), &dynamodb.TransactWriteItemsInput{
			TransactItems: []types.TransactWriteItem{{Put: &types.Put{TableName: aws.String("strong"), Item: key("t")}}},
		})), "ValidationException")
		expectOutcome(t, "tagging the strong table", setMode(eu, "strong", "off"), served)
		expectOutcome(t, "a write in mode off", put(eu, "strong", key("a")), served)
	})
}
