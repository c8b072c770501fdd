package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/events"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/command"
)

// scenarios runs tests in one deployment. Each gets a table with one shard, and no history.
func scenarios(t *testing.T, tests ...func(r *triggerRig, table string)) {
	o := processtest.Options{Partitions: 1, Configure: func(c *process.Config) { c.Node.Group.HibernateAfter = 2 * time.Second }}
	runTriggers(t, o, func(r *triggerRig) {
		for i, test := range tests {
			table := fmt.Sprint("Table", i)
			r.node.CreateTable(table, withStream)
			test(r, table)
			all, _, err := r.node.Triggers().List(r.Context(), trigger.ListRequest{})
			must.Succeed(r.T, err)
			for _, m := range all {
				_, err := r.node.Triggers().Delete(r.Context(), m.UUID)
				must.Succeed(r.T, err)
			}
			r.d.Await("the workers to stop", func() bool { return len(r.node.Triggers().Stats()) == 0 })
			r.mu.Lock()
			clear(r.calls)
			clear(r.handlers)
			r.mu.Unlock()
			clear(r.versions)
		}
	})
}

func TestTriggerDelivery(t *testing.T) {
	scenarios(t, eventShape, positionsFiltersAndUpdates, batchingWindow, latencyAndIdleCost, orderWithLanes)
}

func TestTriggerFailures(t *testing.T) {
	scenarios(t, retriesAndBisection, partialResponses, failureDestination, maximumAge, ageWhileWaiting, purgeWhileRetrying, purgeWhilePaused, lostCursor)
}

func TestTriggerAgeAcrossUpdates(t *testing.T) {
	scenarios(t, updateWhileWaiting, resumeAfterTheMaximumAge)
}

func TestTriggerLargeRecords(t *testing.T) { scenarios(t, payloadLimit) }

func eventShape(r *triggerRig, table string) {
	id := r.create(table, "a", trigger.Latest, trigger.Change{})
	_, err := r.node.Client.UpdateTimeToLive(r.Context(), &dynamodb.UpdateTimeToLiveInput{
		TableName: &table, TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: new("ttl"), Enabled: new(true)},
	})
	must.Succeed(r.T, err)
	r.write(table, "x")
	r.node.Put(table, processtest.Item{"pk": processtest.S("x"), "ttl": &types.AttributeValueMemberN{Value: strconv.FormatInt(time.Now().Unix(), 10)}})
	r.d.Await("the expiry", func() bool { return len(r.node.Scan(table)) == 0 })
	r.awaitCheckpoint(id)
	r.awaitResult(id, "OK")
	var got []events.DynamoDBEventRecord
	for _, call := range r.invocations("a") {
		var e events.DynamoDBEvent
		must.Succeed(r.T, json.Unmarshal(call.payload, &e))
		got = append(got, e.Records...)
	}
	arn := r.streamARN(table)
	want := r.getRecords(arn)
	if len(got) != 3 || len(want) != 3 {
		r.Fatalf("the function got %d records, and GetRecords %d", len(got), len(want))
	}
	for i, g := range got {
		w, c := want[i], g.Change
		a := fmt.Sprintln(g.EventID, g.EventName, g.EventSource, g.EventVersion, g.AWSRegion, g.EventSourceArn, g.UserIdentity != nil,
			c.SequenceNumber, c.SizeBytes, c.StreamViewType, c.ApproximateCreationDateTime.Unix(), c.Keys["pk"].String(), len(c.OldImage), len(c.NewImage))
		b := fmt.Sprintln(*w.EventID, w.EventName, *w.EventSource, *w.EventVersion, *w.AwsRegion, arn, i == 2,
			*w.Dynamodb.SequenceNumber, *w.Dynamodb.SizeBytes, w.Dynamodb.StreamViewType, w.Dynamodb.ApproximateCreationDateTime.Unix(), "x", len(w.Dynamodb.OldImage), len(w.Dynamodb.NewImage))
		if a != b {
			r.Errorf("the function got\n%swant\n%s", a, b)
		}
	}
	// Filters on TTL deletions rely on the case of these names.
	ttl := r.create(table, "b", trigger.TrimHorizon, trigger.Change{Filters: &[]string{`{"userIdentity":{"type":["Service"],"principalId":["dynamodb.amazonaws.com"]}}`}})
	r.expect(ttl, "b", "x")
}

func positionsFiltersAndUpdates(r *triggerRig, table string) {
	r.write(table, "xyxyx")
	horizon := r.create(table, "a", trigger.TrimHorizon, trigger.Change{BatchSize: new(2)})
	filtered := r.create(table, "b", trigger.TrimHorizon, trigger.Change{BatchSize: new(2), Filters: &[]string{`{"dynamodb":{"Keys":{"pk":{"S":["x"]}}}}`}})
	latest := r.create(table, "c", trigger.Latest, trigger.Change{Enabled: new(false)})
	r.expect(horizon, "a", "x1,y1 x2,y2 x3")
	r.update(horizon, trigger.Change{Enabled: new(false)})
	r.write(table, "yy")
	r.expect(filtered, "b", "x1,x2 x3")
	r.awaitStatus(horizon, "the backlog", func(s trigger.Status) bool {
		return s.Shards == 1 && s.BacklogRecords == 2 && s.BacklogBytes > 0 && s.Lag > 10*time.Second
	})
	r.update(latest, trigger.Change{Enabled: new(true)})
	r.expect(latest, "c", "y3,y4")
	r.update(horizon, trigger.Change{Enabled: new(true), Function: new("d"), BatchSize: new(1)})
	r.expect(horizon, "d", "y3 y4")

	// A disabled stream is delivered to its end, and the next one is not.
	r.update(latest, trigger.Change{Enabled: new(false)})
	for _, enabled := range []bool{false, true} {
		r.write(table, "z")
		r.setStream(table, enabled)
	}
	r.write(table, "z")
	r.update(latest, trigger.Change{Enabled: new(true)})
	r.expect(latest, "c", "y3,y4 z1")
	r.d.Await("the cursors to be removed", func() bool { return cursors(r.node) == 0 })
	r.expect(r.create(table, "e", trigger.TrimHorizon, trigger.Change{}), "e", "z3")
}

func batchingWindow(r *triggerRig, table string) {
	id := r.create(table, "a", trigger.Latest, trigger.Change{BatchSize: new(3), MaximumBatchingWindowInSeconds: new(20)})
	start := time.Now()
	for range 5 {
		r.write(table, "x")
		time.Sleep(2 * time.Second)
	}
	r.expect(id, "a", "x1,x2,x3 x4,x5")
	for i, want := range []time.Duration{4 * time.Second, 26 * time.Second} {
		if got := r.invocations("a")[i].at.Sub(start); (got - want).Abs() > time.Second {
			r.Errorf("batch %d came after %v, want %v", i, got, want)
		}
	}
}

func latencyAndIdleCost(r *triggerRig, table string) {
	r.handle("b", func(ctx context.Context, _ event) (string, error) { <-ctx.Done(); return "", ctx.Err() })
	r.create(table, "b", trigger.Latest, trigger.Change{})
	id := r.create(table, "a", trigger.Latest, trigger.Change{})
	r.write(table, "x")
	r.awaitCheckpoint(id)
	g, _ := r.node.Node().Host().Group(r.node.Record(table).Partitions[0].Group)
	entries := g.LastIndex()
	const writes = 20
	for i := range writes {
		start := time.Now()
		r.write(table, "x")
		r.d.Await("the invocation", func() bool { return len(r.invocations("a")) == i+2 })
		if latency := r.invocations("a")[i+1].at.Sub(start); latency > 50*time.Millisecond {
			r.Errorf("invoked after %v", latency)
		}
	}
	r.awaitCheckpoint(id)
	if added := g.LastIndex() - entries; added > writes+2 {
		r.Errorf("%d writes took %d log entries", writes, added)
	}
	r.d.Await("hibernation", g.Hibernating)
	entries = g.LastIndex()
	if time.Sleep(time.Minute); !g.Hibernating() || g.LastIndex() != entries {
		r.Error("idle mappings have woken the partition")
	}
}

func orderWithLanes(r *triggerRig, table string) {
	var running, most, calls atomic.Int32
	r.handle("a", func(context.Context, event) (string, error) {
		defer running.Add(-1)
		if running.Add(1) > 1 {
			most.Store(2)
		}
		n := calls.Add(1)
		if time.Sleep(time.Duration(1+n%5) * 100 * time.Millisecond); n%4 == 0 {
			return "", errFunction
		}
		return "", nil
	})
	id := r.create(table, "a", trigger.Latest, trigger.Change{BatchSize: new(2), ParallelizationFactor: new(10)})
	for _, factor := range []int{3, 1, 7} {
		r.write(table, "abcdefghabcdefgh")
		time.Sleep(300 * time.Millisecond)
		r.update(id, trigger.Change{ParallelizationFactor: &factor})
	}
	if r.expectAllInOrder("a"); most.Load() < 2 {
		r.Error("no batches ran concurrently")
	}
}

func payloadLimit(r *triggerRig, table string) {
	// JSON needs six bytes for a control character, and nine for an empty string in a list.
	for _, key := range []string{"x", "y", "z"} {
		r.node.Put(table, processtest.Item{"pk": processtest.S(key), "text": processtest.S(strings.Repeat("\x01", 360_000))})
	}
	list := &types.AttributeValueMemberL{Value: slices.Repeat([]types.AttributeValue{processtest.S("")}, 360_000)}
	for _, v := range []string{"1", "2"} {
		r.node.Put(table, processtest.Item{"pk": processtest.S("w"), "v": processtest.S(v), "list": list})
	}
	r.write(table, "v")
	id := r.create(table, "a", trigger.TrimHorizon, trigger.Change{})
	r.expect(id, "a", "x,y z,w1 v1")
	r.awaitStatus(id, "the discarded record", func(s trigger.Status) bool { return s.DiscardedRecords == 1 })
}

// throwsOn fails the batches that have a record.
func throwsOn(label string) handler {
	return func(_ context.Context, e event) (string, error) {
		if slices.Contains(e.labels(), label) {
			return "", errFunction
		}
		return "", nil
	}
}

func retriesAndBisection(r *triggerRig, table string) {
	r.write(table, "vwxyz")
	r.handle("a", unreachable)
	r.handle("b", throwsOn("w1"))
	plain := r.create(table, "a", trigger.TrimHorizon, trigger.Change{BatchSize: new(3), MaximumRetryAttempts: new(2)})
	bisected := r.create(table, "b", trigger.TrimHorizon, trigger.Change{MaximumRetryAttempts: new(1), BisectBatchOnFunctionError: new(true)})
	r.d.Await("retries that do not count", func() bool { s := r.stats(plain); return s.Failures > 5 && s.FailingShards == 1 })
	r.awaitResult(plain, "PROBLEM: failed to invoke")
	r.handle("a", throwsOn("w1"))
	r.expect(plain, "a", "v1,w1,x1! v1,w1,x1! v1,w1,x1! y1,z1")
	r.expect(bisected, "b", "v1,w1,x1,y1,z1! v1,w1! v1 w1! w1! x1,y1,z1")
	r.awaitStatus(plain, "the counts", func(s trigger.Status) bool { return s.DiscardedRecords == 3 && s.LastError == "" })
}

func partialResponses(r *triggerRig, table string) {
	r.write(table, "wxyz")
	for _, name := range []string{"a", "b", "c"} {
		r.handle(name, func(_ context.Context, e event) (string, error) {
			if i := slices.Index(e.labels(), "x1"); i >= 0 {
				return `{"batchItemFailures":[{"itemIdentifier":"` + e.Records[i].Dynamodb.SequenceNumber + `"}]}`, nil
			}
			return `{"batchItemFailures":[]}`, nil
		})
	}
	c := trigger.Change{MaximumRetryAttempts: new(1)}
	r.expect(r.create(table, "a", trigger.TrimHorizon, c), "a", "w1,x1,y1,z1")
	c.ReportBatchItemFailures = new(true)
	r.expect(r.create(table, "b", trigger.TrimHorizon, c), "b", "w1,x1,y1,z1 x1,y1,z1")
	c.BisectBatchOnFunctionError = new(true)
	r.expect(r.create(table, "c", trigger.TrimHorizon, c), "c", "w1,x1,y1,z1 x1,y1,z1 x1 x1 y1,z1")
}

// failure is the object that an on-failure destination receives.
type failure struct {
	key            string
	RequestContext struct {
		Condition, FunctionArn string
		ApproximateInvokeCount int
	}
	ResponseContext    struct{ FunctionError string }
	DDBStreamBatchInfo struct {
		ShardID, StartSequenceNumber, EndSequenceNumber, StreamArn string
		BatchSize                                                  int
	}
	Payload string
}

func (r *triggerRig) failures(prefix string) (all []failure) {
	for o, err := range objstore.All(r.Context(), r.d.Store, prefix) {
		must.Succeed(r.T, err)
		body, err := objstore.GetBytes(r.Context(), r.d.Store, o.Key, 1<<20)
		must.Succeed(r.T, err)
		f := failure{key: o.Key}
		must.Succeed(r.T, json.Unmarshal(body, &f))
		all = append(all, f)
	}
	return all
}

func failureDestination(r *triggerRig, table string) {
	r.write(table, "xyz")
	r.handle("a", throwsOn("x1"))
	r.d.Store.SetFault(func(context.Context, objstore.Op, string) error { return errUnreachable })
	id := r.create(table, "a", trigger.TrimHorizon, trigger.Change{BatchSize: new(2), MaximumRetryAttempts: new(0), OnFailure: new("arn:aws:s3:::failed/team")})
	r.awaitResult(id, "PROBLEM: failed to write to the on-failure destination")
	if got := r.history("a"); got != "x1,y1!" {
		r.Errorf("before the batch was stored, the function got %q", got)
	}
	r.d.Store.SetFault(nil)
	r.expect(id, "a", "x1,y1! z1")
	all, sent := r.failures("failed/"), r.invocations("a")[0]
	if len(all) != 1 {
		r.Fatalf("stored %d objects", len(all))
	}
	f, info := all[0], all[0].DDBStreamBatchInfo
	if layout := `^failed/team/aws/lambda/` + id + `/` + info.ShardID + `/\d{4}/\d\d/\d\d/\d{4}-\d\d-\d\dT\d\d\.\d\d\.\d\d-[0-9a-f-]{36}$`; !regexp.MustCompile(layout).MatchString(f.key) {
		r.Errorf("stored as %s", f.key)
	}
	got := fmt.Sprintln(f.RequestContext, f.ResponseContext, info.BatchSize, info.StartSequenceNumber, info.EndSequenceNumber, info.StreamArn, f.Payload)
	if want := fmt.Sprintln("{RetryAttemptsExhausted a 1} {Unhandled} 2", sent.Records[0].Dynamodb.SequenceNumber, sent.Records[1].Dynamodb.SequenceNumber, r.streamARN(table), string(sent.payload)); got != want {
		r.Errorf("stored\n%swant\n%s", got, want)
	}
}

func maximumAge(r *triggerRig, table string) {
	r.write(table, "x")
	time.Sleep(61 * time.Second)
	r.write(table, "y")
	r.expect(r.create(table, "a", trigger.TrimHorizon, trigger.Change{MaximumRecordAgeInSeconds: new(60), OnFailure: new("arn:aws:s3:::aged")}), "a", "y1")
	if all := r.failures("aged/aws/lambda/"); len(all) != 1 || all[0].RequestContext.Condition != "RecordAgeExceeded" || all[0].DDBStreamBatchInfo.BatchSize != 1 {
		r.Errorf("stored %+v", all)
	}
}

func ageWhileWaiting(r *triggerRig, table string) {
	c := trigger.Change{MaximumRecordAgeInSeconds: new(60), MaximumBatchingWindowInSeconds: new(300)}
	r.handle("b", unreachable)
	r.handle("c", throwsOn("x1"))
	healthy := r.create(table, "a", trigger.Latest, c)
	failing := []string{r.create(table, "b", trigger.Latest, c), r.create(table, "c", trigger.Latest, c)}
	r.write(table, "x")
	r.expect(healthy, "a", "x1")
	for _, id := range failing {
		r.d.Await("the discarded record", func() bool {
			s := r.stats(id)
			return s.Discarded == 1 && s.Failures > 1 && s.FailingShards == 0 && s.Failing
		})
	}
	if r.stats(healthy).Failing {
		r.Error("a healthy mapping is failing")
	}
	r.setStream(table, false)
	r.d.Await("the end of the stream to show", func() bool { return r.stats(healthy).Failing })
}

func updateWhileWaiting(r *triggerRig, table string) {
	id := r.create(table, "a", trigger.Latest, trigger.Change{MaximumBatchingWindowInSeconds: new(300)})
	r.write(table, "x")
	time.Sleep(61 * time.Second)
	r.update(id, trigger.Change{SetTags: map[string]string{"team": "a"}})
	r.update(id, trigger.Change{Enabled: new(true), MaximumRecordAgeInSeconds: new(60)})
	r.expect(id, "a", "x1")
}

func resumeAfterTheMaximumAge(r *triggerRig, table string) {
	id := r.create(table, "a", trigger.Latest, trigger.Change{Enabled: new(false), MaximumRecordAgeInSeconds: new(60)})
	r.write(table, "x")
	time.Sleep(61 * time.Second)
	r.write(table, "y")
	r.update(id, trigger.Change{Enabled: new(true)})
	r.expect(id, "a", "y1")
}

func purgeWhileRetrying(r *triggerRig, table string) {
	r.write(table, "xy")
	r.handle("a", unreachable)
	id := r.create(table, "a", trigger.TrimHorizon, trigger.Change{})
	disabled := r.create(table, "b", trigger.TrimHorizon, trigger.Change{Enabled: new(false)})
	r.awaitResult(id, "PROBLEM")
	_, _, err := r.node.Clusters().Purge(r.Context(), table, false, command.TrimRequest{Target: command.PurgeStream}, time.Now().Add(time.Minute))
	must.Succeed(r.T, err)
	for _, id := range []string{id, disabled} {
		r.awaitStatus(id, "the loss", func(s trigger.Status) bool { return s.LostRecords == 2 })
	}
	r.handle("a", nil)
	r.write(table, "z")
	r.expect(id, "a", "z1")
}

// The cursor of a closed shard would keep holding the records of later streams.
func purgeWhilePaused(r *triggerRig, table string) {
	id := r.create(table, "a", trigger.Latest, trigger.Change{Enabled: new(false)})
	r.write(table, "xy")
	r.d.Await("the worker", func() bool { return r.stats(id).Backlog == 2 })
	r.setStream(table, false)
	r.awaitResult(id, "PROBLEM: the stream has been disabled")
	_, _, err := r.node.Clusters().Purge(r.Context(), table, false, command.TrimRequest{Target: command.PurgeStream}, time.Now().Add(time.Minute))
	must.Succeed(r.T, err)
	r.d.Await("the cursor to be removed", func() bool { return cursors(r.node) == 0 })
	r.awaitStatus(id, "the loss", func(s trigger.Status) bool { return s.LostRecords == 2 })
}

// A disk rollback can take a partition back to before the mapping was created.
func lostCursor(r *triggerRig, table string) {
	id := r.create(table, "a", trigger.Latest, trigger.Change{Enabled: new(false)})
	r.write(table, "x")
	req := &command.CursorRequest{Op: command.RemoveCursor, StreamCursor: command.StreamCursor{Region: "eu", Name: id}}
	res, err := r.node.Node().GroupClient(r.node.Record(table).Partitions[0].Group).Execute(r.Context(), &command.Command{Kind: command.Cursor, Cursor: req})
	if must.Succeed(r.T, err); !res.Applied {
		r.Fatal("there was no cursor")
	}
	r.write(table, "x")
	r.update(id, trigger.Change{Enabled: new(true)})
	r.expectAllInOrder("a")
}
