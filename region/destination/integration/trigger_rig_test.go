package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	streamtypes "github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/process"
)

type image map[string]struct{ S string }

type event struct {
	Records []struct {
		EventID, EventName string
		Dynamodb           struct {
			Keys, NewImage image
			SequenceNumber string
		}
	}
}

// labels names each record by its key and version, such as a1.
func (e event) labels() (labels []string) {
	for _, r := range e.Records {
		labels = append(labels, r.Dynamodb.Keys["pk"].S+r.Dynamodb.NewImage["v"].S)
	}
	return labels
}

// invocation is a call that reached a function.
type invocation struct {
	event
	payload []byte
	at      time.Time
	failed  bool
}

var (
	errUnreachable = errors.New("connection refused")
	errFunction    = errors.New("the function has thrown")
)

type handler func(context.Context, event) (response string, err error)

func unreachable(context.Context, event) (string, error) { return "", errUnreachable }

// functions is a Lambda endpoint. A function without a handler succeeds.
type functions struct {
	mu       sync.Mutex
	handlers map[string]handler
	calls    map[string][]invocation
}

func (f *functions) RoundTrip(r *http.Request) (*http.Response, error) {
	name := strings.Split(r.URL.Path, "/")[3]
	call := invocation{at: time.Now()}
	call.payload, _ = io.ReadAll(r.Body)
	err := json.Unmarshal(call.payload, &call.event)
	f.mu.Lock()
	h := f.handlers[name]
	f.mu.Unlock()
	response := "null"
	if h != nil && err == nil {
		response, err = h(r.Context(), call.event)
	}
	header := http.Header{"X-Amz-Executed-Version": {"$LATEST"}}
	if call.failed = errors.Is(err, errFunction); call.failed {
		header.Set("X-Amz-Function-Error", "Unhandled")
	} else if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls[name] = append(f.calls[name], call)
	return &http.Response{StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(strings.NewReader(response))}, nil
}

func (f *functions) handle(name string, h handler) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.handlers[name] = h
}

func (f *functions) invocations(name string) []invocation {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[name]
}

// history shows the batches of a function, with a ! after those that it has thrown on.
func (f *functions) history(name string) string {
	var batches []string
	for _, call := range f.invocations(name) {
		batches = append(batches, strings.Join(call.labels(), ",")+map[bool]string{true: "!"}[call.failed])
	}
	return strings.Join(batches, " ")
}

// triggerRig is a deployment with a Lambda endpoint, seen from one node.
type triggerRig struct {
	*testing.T
	*functions
	d    *processtest.Deployment
	node *processtest.Node
	// versions has the last version that was written of each key.
	versions map[string]int
}

func runTriggers(t *testing.T, o processtest.Options, test func(*triggerRig)) {
	f := &functions{handlers: map[string]handler{}, calls: map[string][]invocation{}}
	configure := o.Configure
	o.Configure = func(c *process.Config) {
		c.Destinations.Functions = trigger.Config{Transport: f}
		for _, name := range strings.Fields("a b c d e f g h i j k l m n o p q") {
			c.Destinations.Functions.URLs = append(c.Destinations.Functions.URLs, name+"=http://127.0.0.1/2015-03-31/functions/"+name+"/invocations")
		}
		if configure != nil {
			configure(c)
		}
	}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		test(&triggerRig{T: t, functions: f, d: d, node: d.At("eu"), versions: map[string]int{}})
	})
}

func withStream(in *dynamodb.CreateTableInput) {
	in.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewAndOldImages}
}

func (r *triggerRig) setStream(table string, enabled bool) {
	r.Helper()
	spec := &types.StreamSpecification{StreamEnabled: &enabled}
	if enabled {
		spec.StreamViewType = types.StreamViewTypeNewImage
	}
	_, err := r.node.Client.UpdateTable(r.Context(), &dynamodb.UpdateTableInput{TableName: &table, StreamSpecification: spec})
	must.Succeed(r.T, err)
	r.node.AwaitActive(table)
	at, err := r.node.Clusters().LocateByName(r.Context(), table)
	must.Succeed(r.T, err)
	must.Succeed(r.T, at.Node.Maintenance.ApplySettings(r.Context(), at.Table))
}

func (r *triggerRig) streamARN(table string) string {
	r.Helper()
	out, err := r.node.Client.DescribeTable(r.Context(), &dynamodb.DescribeTableInput{TableName: &table})
	must.Succeed(r.T, err)
	return *out.Table.LatestStreamArn
}

func (r *triggerRig) create(table, name string, from trigger.StartingPosition, c trigger.Change) string {
	r.Helper()
	c.Function = &name
	m, err := r.node.Triggers().Create(r.Context(), trigger.CreateRequest{EventSourceARN: r.streamARN(table), StartingPosition: from, Change: c})
	must.Succeed(r.T, err)
	return m.UUID
}

// update returns once this node has loaded the change, which takes no virtual time beyond the network's.
func (r *triggerRig) update(uuid string, c trigger.Change) {
	r.Helper()
	_, err := r.node.Triggers().Update(r.Context(), uuid, c)
	must.Succeed(r.T, err)
	if c.Enabled != nil {
		r.d.Await("the update", func() bool { return r.stats(uuid).Enabled == *c.Enabled })
	}
}

func (r *triggerRig) stats(uuid string) trigger.Stats {
	for _, s := range r.node.Triggers().Stats() {
		if s.UUID == uuid {
			return s
		}
	}
	return trigger.Stats{}
}

func (r *triggerRig) awaitStatus(uuid, what string, ok func(trigger.Status) bool) {
	r.Helper()
	r.d.Await(what, func() bool {
		s, err := r.node.Triggers().Status(r.Context(), uuid)
		return err == nil && ok(s)
	})
}

func (r *triggerRig) awaitCheckpoint(uuid string) {
	r.Helper()
	r.awaitStatus(uuid, "the checkpoint", func(s trigger.Status) bool { return s.BacklogRecords == 0 })
}

func (r *triggerRig) awaitResult(uuid, prefix string) {
	r.Helper()
	r.d.Await("the result "+prefix, func() bool {
		m, err := r.node.Triggers().Get(r.Context(), uuid)
		return err == nil && strings.HasPrefix(m.LastProcessingResult, prefix)
	})
}

// expect waits until a mapping has caught up, and compares all batches of its function.
func (r *triggerRig) expect(uuid, name, want string) {
	r.Helper()
	r.awaitCheckpoint(uuid)
	if got := r.history(name); got != want {
		r.Errorf("function %s got %q, want %q", name, got, want)
	}
}

// write puts the next version of items, one after the other. Each letter is a key.
func (r *triggerRig) write(table, keys string) {
	r.Helper()
	for _, key := range strings.Split(keys, "") {
		r.versions[key]++
		item := processtest.Item{"pk": processtest.S(key), "v": processtest.S(strconv.Itoa(r.versions[key]))}
		r.d.Await("a write", func() bool { // repeating it adds no record
			_, err := r.node.Client.PutItem(r.Context(), &dynamodb.PutItemInput{TableName: &table, Item: item})
			return err == nil
		})
	}
}

// expectAllInOrder waits until a function has handled every version, and checks that it skipped none.
func (r *triggerRig) expectAllInOrder(name string) {
	r.Helper()
	r.d.Await("all versions at function "+name, func() bool {
		newest := map[string]int{}
		for _, call := range r.invocations(name) {
			for _, record := range call.Records {
				key := record.Dynamodb.Keys["pk"].S
				v, _ := strconv.Atoi(record.Dynamodb.NewImage["v"].S)
				if call.failed {
					continue
				}
				if v > newest[key]+1 {
					r.Fatalf("item %s skipped from version %d to %d: %s", key, newest[key], v, r.history(name))
				}
				newest[key] = max(newest[key], v)
			}
		}
		return fmt.Sprint(newest) == fmt.Sprint(r.versions)
	})
}

func (r *triggerRig) streams() *dynamodbstreams.Client {
	o := r.node.Client.Options()
	return dynamodbstreams.New(dynamodbstreams.Options{Region: o.Region, BaseEndpoint: o.BaseEndpoint, Credentials: o.Credentials, HTTPClient: o.HTTPClient})
}

// getRecords reads all shards of a stream through the Streams API.
func (r *triggerRig) getRecords(arn string) (all []streamtypes.Record) {
	r.Helper()
	client := r.streams()
	described, err := client.DescribeStream(r.Context(), &dynamodbstreams.DescribeStreamInput{StreamArn: &arn})
	must.Succeed(r.T, err)
	for _, shard := range described.StreamDescription.Shards {
		it, err := client.GetShardIterator(r.Context(), &dynamodbstreams.GetShardIteratorInput{
			StreamArn: &arn, ShardId: shard.ShardId, ShardIteratorType: streamtypes.ShardIteratorTypeTrimHorizon,
		})
		must.Succeed(r.T, err)
		page, err := client.GetRecords(r.Context(), &dynamodbstreams.GetRecordsInput{ShardIterator: it.ShardIterator})
		must.Succeed(r.T, err)
		all = append(all, page.Records...)
	}
	return all
}

// cursors counts the stream cursors at a node, in all its clusters.
func cursors(n *processtest.Node) (count int) {
	for _, member := range n.Clusters().Nodes() {
		for _, g := range member.Host().Groups() {
			count += len(g.Machine().Meta().Cursors)
		}
	}
	return count
}
