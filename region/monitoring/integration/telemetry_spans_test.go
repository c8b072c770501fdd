package integration

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"go.opentelemetry.io/otel/codes"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	stages "github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/process"
)

const inOrders = "db.collection.name=" + orders

func threeNodes() processtest.Options {
	return processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: 1}
}

// wantCommit checks the parts of a write's commit, and reports whether another node led.
func (r *telemetryRig) wantCommit(t trace, attributes ...string) (remote bool) {
	r.Helper()
	for _, part := range []string{"commit", "commit/queue", "commit/quorum", "commit/apply"} {
		r.want(t, part, attributes...)
	}
	if took := durationOf(r.want(t, "commit/wal_sync", attributes...)); took < usualSync {
		r.Errorf("the WAL sync took %v, but the disk needs %v", took, usualSync)
	}
	return t.find("DynamoDB.PutItem/ask/commit") != nil
}

func TestSpansOfWritesAndReadsAtEveryNode(t *testing.T) {
	runTelemetry(t, threeNodes(), true, func(r *telemetryRig) {
		r.At("eu").CreateTable(orders)
		group := fmt.Sprint("roundtable.group=", uint64(r.At("eu").Record(orders).Partitions[0].Group))
		remote := 0
		for i, name := range r.NodesOf("eu") {
			client := r.At(name).Client
			id, traced := r.newTrace()
			out, err := client.PutItem(r.Context(), put(orders, i), traced)
			must.Succeed(r.T, err)
			requestID, _ := middleware.GetRequestIDMetadata(out.ResultMetadata)
			write := r.trace(id)
			r.want(write, "DynamoDB.PutItem", inOrders, "db.system.name=aws.dynamodb", "db.operation.name=PutItem",
				"aws.dynamodb.table_names=[orders]", "aws.request_id="+requestID, "http.response.status_code=200", "rpc.method=PutItem")
			if r.wantCommit(write, inOrders, group) {
				remote++
			}

			time.Sleep(time.Second) // for the followers to apply the write
			id, traced = r.newTrace()
			must.Get(client.GetItem(r.Context(), consistentGet(orders, i), traced))
			r.want(r.trace(id), "read_index", inOrders, group)
			r.want(r.trace(id), "store_read", inOrders, group)

			id, traced = r.newTrace()
			must.Get(client.Scan(r.Context(), &dynamodb.ScanInput{TableName: aws.String(orders)}, traced))
			r.want(r.trace(id), "DynamoDB.Scan/store_read", inOrders, group)
		}
		if remote != 2 {
			r.Errorf("%d of three nodes have asked another", remote)
		}
	})
}

func TestNodeWithoutAPeerReadsAndSearchesRemotely(t *testing.T) {
	runTelemetry(t, processtest.Options{Regions: map[string]int{"eu": 4}, Partitions: 1}, true, func(r *telemetryRig) {
		r.At("eu").CreateTable(orders, func(in *dynamodb.CreateTableInput) {
			in.VectorIndexes = []types.VectorIndex{{
				IndexName: aws.String("near"), VectorAttribute: &types.VectorAttributeDefinition{AttributeName: aws.String("v")}, Dimensions: aws.Int64(1),
				DistanceFunction: types.VectorDistanceFunctionEuclidean, Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
			}}
		})
		time.Sleep(5 * time.Second)
		without := 0
		for _, name := range r.NodesOf("eu") {
			n := r.At(name)
			id, traced := r.newTrace()
			must.Get(n.Client.GetItem(r.Context(), consistentGet(orders, 0), traced))
			must.Get(n.Client.SearchVectors(r.Context(), &dynamodb.SearchVectorsInput{
				TableName: aws.String(orders), IndexName: aws.String("near"), TopK: aws.Int32(1),
				SearchVector: []types.AttributeValue{&types.AttributeValueMemberN{Value: "1"}},
			}, traced))
			both := r.trace(id)
			r.want(both, "DynamoDB.SearchVectors/vector_search", inOrders, "aws.dynamodb.index_name=near")
			if _, ok := n.Node().Host().Group(n.Record(orders).Partitions[0].Group); ok {
				r.want(both, "vector_search/index_search", "roundtable.node="+name)
				continue
			}
			without++
			r.want(both, "vector_search/ask/index_search")
			r.want(both, "DynamoDB.GetItem/ask/read/read_index", inOrders)
			r.want(both, "DynamoDB.GetItem/ask/read/store_read", inOrders)
		}
		if without != 1 {
			r.Errorf("%d nodes have no peer", without)
		}
	})
}

func TestSpansOfAStrongTable(t *testing.T) {
	runTelemetry(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1}, true, func(r *telemetryRig) {
		const delay = 20 * time.Millisecond
		r.At("eu").CreateTable(orders)
		r.At("eu").MakeStrong(orders, "us", "ap")
		regions := []string{"eu", "us", "ap"}
		for _, from := range regions {
			for _, to := range regions {
				r.Net.SetDelay(from+"-1", to+"-1", delay, 0)
			}
		}
		time.Sleep(5 * time.Second)
		for i, region := range regions {
			id, traced := r.newTrace()
			must.Get(r.At(region).Client.PutItem(r.Context(), put(orders, i), traced))
			must.Get(r.At(region).Client.GetItem(r.Context(), consistentGet(orders, i), traced))
			both := r.trace(id)
			r.wantCommit(both, inOrders)
			if quorum, sync := durationOf(both.find("quorum")), durationOf(both.find("wal_sync")); quorum < delay || sync >= delay {
				r.Errorf("%s: the round trip between regions belongs to the quorum (%v), not to the WAL sync (%v)", region, quorum, sync)
			}
			r.want(both, "store_read", inOrders)
		}
	})
}

func transaction(from, to int, condition string) *dynamodb.TransactWriteItemsInput {
	in := new(dynamodb.TransactWriteItemsInput)
	for n := from; n < to; n++ {
		in.TransactItems = append(in.TransactItems, types.TransactWriteItem{Put: &types.Put{
			TableName: aws.String([]string{orders, "stock"}[n%2]), Item: item(n), ConditionExpression: &condition,
			ReturnValuesOnConditionCheckFailure: types.ReturnValuesOnConditionCheckFailureAllOld,
		}})
	}
	return in
}

func TestSpansOfTransactions(t *testing.T) {
	runTelemetry(t, threeNodes(), true, func(r *telemetryRig) {
		n := r.At("eu")
		n.CreateTable(orders)
		n.CreateTable("stock")
		const isNew, exists = "attribute_not_exists(" + secret + ")", "attribute_exists(" + secret + ")"
		must.Get(n.Client.TransactWriteItems(r.Context(), transaction(200, 201, isNew))) // creates the system table
		id, traced := r.newTrace()
		must.Get(n.Client.TransactWriteItems(r.Context(), transaction(0, 100, isNew), traced))
		committed := r.trace(id)
		request := r.want(committed, "DynamoDB.TransactWriteItems", "aws.dynamodb.table_names=[orders stock]", "roundtable.stage_count.wal_sync=102")
		if slices.Contains(attributesOf(request), inOrders) {
			r.Error("a request to two tables names one as its collection")
		}
		r.want(committed, "DynamoDB.TransactWriteItems/txn_prepare")
		r.want(committed, "DynamoDB.TransactWriteItems/txn_commit")
		if committed.find("txn_commit/commit/wal_sync") == nil && committed.find("txn_commit/ask/commit/wal_sync") == nil {
			r.Error("the locks have left no spans for the commit")
		}
		for path, spans := range committed {
			if len(spans) > stages.MaxStageSpans {
				r.Errorf("%d spans %s", len(spans), path)
			}
		}

		time.Sleep(time.Second)
		id, traced = r.newTrace()
		if _, err := n.Client.TransactWriteItems(r.Context(), transaction(98, 102, isNew), traced); err == nil {
			r.Fatal("the conditions have not failed")
		}
		r.want(r.trace(id), "DynamoDB.TransactWriteItems", "error.type=TransactionCanceledException")
		r.want(r.trace(id), "txn_prepare", "error.type=transaction_canceled")
		r.want(r.trace(id), "txn_abort")

		// The put and some of the gets arrive while the transaction holds its locks.
		r.syncTime.Store(int64(50 * time.Millisecond))
		var wg sync.WaitGroup
		wg.Go(func() { _, _ = n.Client.TransactWriteItems(r.Context(), transaction(0, 2, exists)) })
		time.Sleep(10 * time.Millisecond)
		id, traced = r.newTrace()
		wg.Go(func() { _, _ = n.Client.PutItem(r.Context(), put(orders, 0), traced) })
		for range 30 {
			must.Get(n.Client.GetItem(r.Context(), consistentGet(orders, 0), traced))
			time.Sleep(10 * time.Millisecond)
		}
		wg.Wait()
		r.want(r.trace(id), "DynamoDB.PutItem/lock_wait")
		r.want(r.trace(id), "DynamoDB.GetItem/resolve_locks")
	})
}

// The rig looks for the secret, which these requests have in their errors or their text.
func TestFailuresRevealNoData(t *testing.T) {
	o := threeNodes()
	o.Configure = func(c *process.Config) { c.SlowRequestThreshold = 1 }
	runTelemetry(t, o, true, func(r *telemetryRig) {
		r.At("eu").CreateTable(orders)
		r.At("eu").Put(orders, item(1))
		statement := func(text string) func(*dynamodb.Client, func(*dynamodb.Options)) error {
			return func(c *dynamodb.Client, traced func(*dynamodb.Options)) error {
				_, err := c.ExecuteStatement(r.Context(), &dynamodb.ExecuteStatementInput{Statement: &text}, traced)
				return err
			}
		}
		update := func(expression, condition string) func(*dynamodb.Client, func(*dynamodb.Options)) error {
			return func(c *dynamodb.Client, traced func(*dynamodb.Options)) error {
				_, err := c.UpdateItem(r.Context(), &dynamodb.UpdateItemInput{
					TableName: aws.String(orders), Key: key(1), UpdateExpression: &expression, ConditionExpression: &condition,
					ExpressionAttributeValues:           processtest.Item{":v": processtest.S(secret)},
					ReturnValuesOnConditionCheckFailure: types.ReturnValuesOnConditionCheckFailureAllOld,
				}, traced)
				return err
			}
		}
		for _, c := range []struct {
			operation, exception string
			call                 func(*dynamodb.Client, func(*dynamodb.Options)) error
		}{
			{"UpdateItem", "ConditionalCheckFailedException", update("SET a = :v", secret+" <> :v")},
			{"UpdateItem", "ValidationException", update("SET "+secret+" "+secret, secret+" = :v")},
			{"UpdateItem", "ValidationException", update("SET a = "+secret+" + "+secret, secret+" = :v")},
			{"ExecuteStatement", "DuplicateItemException", statement("INSERT INTO orders VALUE {'pk': '" + secret + "1'}")},
			{"ExecuteStatement", "ValidationException", statement("SELECT '" + secret + "' " + secret + " FROM")},
		} {
			for _, name := range r.NodesOf("eu") {
				id, traced := r.newTrace()
				if c.call(r.At(name).Client, traced) == nil {
					r.Fatalf("%s has not failed", c.operation)
				}
				r.want(r.trace(id), "DynamoDB."+c.operation, "error.type="+c.exception, "http.response.status_code=400")
			}
		}
		if !slices.ContainsFunc(r.log.lines("slow request"), func(l line) bool { return l.Exception == "DuplicateItemException" && l.Table == orders }) {
			r.Error("the slow-request log lacks the failed statement")
		}
	})
}

func TestSpansOfThrottling(t *testing.T) {
	enforce := func(c *process.Config) { c.Node.Throttling = catalog.ThrottlingEnforce }
	runTelemetry(t, processtest.Options{Configure: enforce}, true, func(r *telemetryRig) {
		r.At("eu").CreateTable(orders, func(in *dynamodb.CreateTableInput) {
			in.BillingMode = types.BillingModeProvisioned
			in.ProvisionedThroughput = &types.ProvisionedThroughput{ReadCapacityUnits: aws.Int64(1), WriteCapacityUnits: aws.Int64(1)}
		})
		large := put(orders, 0)
		large.Item["padding"] = processtest.S(strings.Repeat("x", 200<<10))
		id, traced := r.newTrace()
		r.Await("a throttled put", func() bool {
			_, err := r.At("eu").Client.PutItem(r.Context(), large, traced)
			return err != nil
		})
		r.want(r.trace(id), "DynamoDB.PutItem/throttle", "error.type=capacity_exceeded")
	})
}

func TestRefusedReplicationFails(t *testing.T) {
	skewed := func(c *process.Config) {
		if c.MaxSkew = 100 * time.Millisecond; c.Node.Region == "eu" {
			c.Node.Now = func() time.Time { return time.Now().Add(300 * time.Millisecond) }
		}
	}
	runTelemetry(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Configure: skewed}, true, func(r *telemetryRig) {
		r.At("eu").CreateTable(orders)
		r.At("eu").AddReplicas(orders, "us")
		id, traced := r.newTrace()
		for n := range 10 { // a write that is sent before its span is known is not traced
			must.Get(r.At("eu").Client.PutItem(r.Context(), put(orders, n), traced))
			time.Sleep(2 * time.Second)
		}
		for _, path := range []string{"DynamoDB.PutItem/commit/ship", "DynamoDB.PutItem/commit/ship/merge"} {
			outcomes := map[codes.Code]string{}
			for _, s := range r.trace(id)[path] {
				outcomes[s.Status().Code] = s.Status().Description
				r.wantAttributes(s, inOrders)
			}
			if _, succeeded := outcomes[codes.Unset]; !succeeded || outcomes[codes.Error] != "refused" {
				r.Errorf("%s: got %v, want a refusal and a success", path, outcomes)
			}
		}
	})
}

func TestForwardedRequestIsOneTrace(t *testing.T) {
	runTelemetry(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Routing: true}, true, func(r *telemetryRig) {
		r.At("us").CreateTable(orders)
		viaEU := func(o *dynamodb.Options) { o.BaseEndpoint = aws.String("http://" + r.At("eu").RoutingAddress()) }
		must.Get(r.At("us").Client.PutItem(r.Context(), put(orders, 0), viaEU))
		forwarded := r.trace(r.awaitSpan("forward").SpanContext().TraceID().String())
		r.want(forwarded, "forward", "roundtable.remote_region=us")
		r.want(forwarded, "forward/DynamoDB.PutItem/commit")

		// The SDK signs this traceparent, so it must arrive unchanged.
		id, traced := r.newTrace()
		must.Get(r.At("us").Client.PutItem(r.Context(), put(orders, 0), viaEU, traced))
		if siblings := r.trace(id); siblings["forward"] == nil || siblings["DynamoDB.PutItem"] == nil {
			r.Errorf("got %v", siblings)
		}
	})
}

// failingFunction quotes the data in its error.
type failingFunction struct{}

func (failingFunction) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{
		StatusCode: http.StatusOK, Header: http.Header{"X-Amz-Function-Error": {"Unhandled"}},
		Body: io.NopCloser(strings.NewReader(`{"errorType":"` + secret + `","errorMessage":"` + secret + `"}`)),
	}, nil
}

func TestSpansOfJobsAndDeliveries(t *testing.T) {
	destinations := func(c *process.Config) {
		c.Destinations.Functions = trigger.Config{URLs: []string{"notify=http://127.0.0.1/"}, Transport: failingFunction{}}
		c.Destinations.Kinesis.Client = new(kinesistest.Service)
	}
	runTelemetry(t, processtest.Options{Configure: destinations}, true, func(r *telemetryRig) {
		n := r.At("eu")
		n.CreateTable(orders, func(in *dynamodb.CreateTableInput) {
			in.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewImage}
		})
		table, err := n.Client.DescribeTable(r.Context(), &dynamodb.DescribeTableInput{TableName: aws.String(orders)})
		must.Succeed(r.T, err)
		must.Get(n.Triggers().Create(r.Context(), trigger.CreateRequest{
			EventSourceARN: *table.Table.LatestStreamArn, StartingPosition: trigger.Latest, Change: trigger.Change{Function: aws.String("notify")},
		}))
		must.Succeed(r.T, n.Kinesis().Enable(r.Context(), orders, kinesistest.ARNPrefix+"changes", "MILLISECOND"))
		time.Sleep(time.Minute)
		before := len(r.spans.Ended())
		time.Sleep(time.Minute)
		if idle := r.spans.Ended()[before:]; len(idle) > 0 {
			r.Errorf("an idle node has created %d spans, such as %s", len(idle), idle[0].Name())
		}

		n.Put(orders, item(1))
		r.wantAttributes(r.awaitSpan("deliver.kinesis"), inOrders, "roundtable.destination=changes", "messaging.batch.message_count=1")
		r.wantAttributes(r.awaitSpan("deliver.trigger"), inOrders, "messaging.batch.message_count=1", "error.type=function_error")

		must.Get(n.Backups().Create(r.Context(), orders, "nightly"))
		for _, name := range []string{"job.plan", "job.step", "job.finish"} {
			r.wantAttributes(r.awaitSpan(name), "roundtable.job.subject="+orders)
		}
		if step := attributesOf(r.awaitSpan("job.step")); !strings.Contains(fmt.Sprint(step), "roundtable.stage_ms.wal_sync") {
			r.Errorf("a step that has saved its checkpoint has only %q", step)
		}
		if !slices.ContainsFunc(r.named("job.step"), func(s span) bool {
			return strings.Contains(fmt.Sprint(attributesOf(s)), "roundtable.stage_ms.object_store")
		}) {
			r.Error("no step of the backup shows its time in the object store")
		}
	})
}
