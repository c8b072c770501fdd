package integration

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

const slowSync = 150 * time.Millisecond

// slowPuts returns the line of a put at each node, and the partition's leader.
func (r *telemetryRig) slowPuts() (lines map[string]line, leader string) {
	r.At("eu").CreateTable(orders)
	time.Sleep(slowWindow)
	r.syncTime.Store(int64(slowSync))
	lines = map[string]line{}
	group := r.At("eu").Record(orders).Partitions[0].Group
	for i, name := range r.NodesOf("eu") {
		id, traced := r.newTrace()
		must.Get(r.At(name).Client.PutItem(r.Context(), put(orders, i), traced))
		l := r.slowLine(id)
		if l.Operation != "PutItem" || l.Table != orders || l.Status != http.StatusOK || len(l.Request) != 52 || l.Attempts != 1 ||
			l.Duration < slowSync || l.Slowest.Duration < slowSync || l.Slowest.Group != uint64(group) {
			r.Errorf("%s has logged %s", name, l.text)
		}
		lines[name] = l
		if g, _ := r.At(name).Node().Host().Group(group); g.IsLeader() {
			leader = name
		}
	}
	return lines, leader
}

func TestSlowDiskIsLoggedWithoutTracing(t *testing.T) {
	runTelemetry(t, threeNodes(), false, func(r *telemetryRig) {
		lines, leader := r.slowPuts()
		for name, l := range lines {
			if l.Stages["wal_sync"] < slowSync || l.Slowest.Node != leader || (l.Slowest.Stage == "commit") != (name == leader) {
				r.Errorf("%s leads, and %s has logged %s", leader, name, l.text)
			}
		}
	})
}

func TestLostLeaderIsLogged(t *testing.T) {
	runTelemetry(t, threeNodes(), false, func(r *telemetryRig) {
		_, leader := r.slowPuts()
		r.syncTime.Store(int64(usualSync))
		time.Sleep(time.Second)
		others := slices.DeleteFunc(r.NodesOf("eu"), func(name string) bool { return name == leader })
		for _, name := range others {
			r.Net.Cut(leader, name)
		}
		id, traced := r.newTrace()
		must.Get(r.At(others[0]).Client.PutItem(r.Context(), put(orders, 0), traced))
		if l := r.slowLine(id); l.Attempts < 2 || l.Slowest.Node != leader || l.Slowest.Error == "" || l.Stages["backoff"] == 0 {
			r.Errorf("%s was cut off, and the log has %s", leader, l.text)
		}
		r.Net.HealAll()
	})
}

const slowWindow = 10 * time.Second

func TestSlowLogIsLimited(t *testing.T) {
	runTelemetry(t, processtest.Options{Partitions: 1}, false, func(r *telemetryRig) {
		r.At("eu").CreateTable(orders)
		time.Sleep(slowWindow)
		before := len(r.log.lines("slow request"))
		must.Get(r.At("eu").Client.PutItem(r.Context(), put(orders, 0))) // not slow
		r.syncTime.Store(int64(slowSync))
		for round := 1; round <= 2; round++ {
			var wg sync.WaitGroup
			for n := range 25 {
				wg.Go(func() {
					if _, err := r.At("eu").Client.PutItem(r.Context(), put(orders, n)); err != nil {
						r.Error(err)
					}
				})
			}
			wg.Wait()
			time.Sleep(slowWindow + time.Second)
			lines, summaries := r.log.lines("slow request")[before:], r.log.lines("more requests were slow")
			if len(lines) != 10*round || len(summaries) != round || summaries[round-1].Suppressed != 15 || summaries[round-1].Longest < slowSync {
				r.Fatalf("round %d: %d lines, and %v", round, len(lines), summaries)
			}
		}
	})
}

func TestLongPollIsNotSlow(t *testing.T) {
	runTelemetry(t, processtest.Options{}, false, func(r *telemetryRig) {
		n := r.At("eu")
		n.CreateTable(orders, func(in *dynamodb.CreateTableInput) {
			in.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewImage}
		})
		table, err := n.Client.DescribeTable(r.Context(), &dynamodb.DescribeTableInput{TableName: aws.String(orders)})
		must.Succeed(r.T, err)
		streams := dynamodbstreams.New(dynamodbstreams.Options{Region: n.Region, BaseEndpoint: &n.URL, HTTPClient: r.HTTP, Credentials: n.Client.Options().Credentials})
		stream, err := streams.DescribeStream(r.Context(), &dynamodbstreams.DescribeStreamInput{StreamArn: table.Table.LatestStreamArn})
		must.Succeed(r.T, err)
		at, err := streams.GetShardIterator(r.Context(), &dynamodbstreams.GetShardIteratorInput{
			StreamArn: table.Table.LatestStreamArn, ShardId: stream.StreamDescription.Shards[0].ShardId, ShardIteratorType: "LATEST",
		})
		must.Succeed(r.T, err)
		began := time.Now()
		must.Get(streams.GetRecords(r.Context(), &dynamodbstreams.GetRecordsInput{ShardIterator: at.ShardIterator}))
		if took := time.Since(began); took < 100*time.Millisecond {
			r.Fatalf("the poll took only %v", took)
		}
		time.Sleep(time.Second)
		if slices.ContainsFunc(r.log.lines("slow request"), func(l line) bool { return l.Operation == "GetRecords" }) {
			r.Error("the poll was logged")
		}
	})
}

func TestErrorLogHasTraceAndRequestID(t *testing.T) {
	var log logBuffer
	spans := tracetest.NewSpanRecorder()
	node, err := telemetry.New(telemetry.Options{Tracers: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	const target = awsjson.TargetPrefix + "GetItem"
	handler := node.TraceRequests(awsjson.NewHandler(awsjson.Options{
		Targets: awsjson.Targets{target: func(context.Context, *awsjson.Request, []byte) ([]byte, error) { return nil, errors.New(secret) }},
		Observe: node.ExplainRequests(func(context.Context, awsjson.Observation) {}, func(*awsjson.Request) []string { return nil }),
		Logger:  slog.New(slog.NewJSONHandler(&log, nil)),
	}))
	request, response := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("{}")), httptest.NewRecorder()
	request.Header = http.Header{"X-Amz-Target": {target}, "Content-Type": {"application/x-amz-json-1.0"}}
	handler.ServeHTTP(response, request)

	lines, s := log.lines("operation failed"), spans.Ended()[0]
	if len(lines) != 1 || lines[0].TraceID != s.SpanContext().TraceID().String() || lines[0].Request != awsjson.ResponseID(response) {
		t.Errorf("trace %v has logged %v", s.SpanContext().TraceID(), lines)
	}
	if want := (sdktrace.Status{Code: codes.Error, Description: "InternalServerError"}); s.Status() != want {
		t.Errorf("got the status %v, want %v", s.Status(), want)
	}
}

func TestUnknownMethodDoesNotNameASpan(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	node, err := telemetry.New(telemetry.Options{Tracers: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	for i, c := range []struct{ method, want string }{{http.MethodGet, "GET"}, {secret, "HTTP"}} {
		node.TraceRequests(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(c.method, "/", nil))
		if got := spans.Ended()[i].Name(); got != c.want {
			t.Errorf("method %s: got the span %q, want %q", c.method, got, c.want)
		}
	}
}

func TestDescribeTableWithoutAQuorum(t *testing.T) {
	runTelemetry(t, threeNodes(), false, func(r *telemetryRig) {
		names := r.NodesOf("eu")
		n := r.At(names[0])
		n.CreateTable(orders)
		for _, other := range names[1:] {
			r.Net.Cut(names[0], other)
		}
		id, traced := r.newTrace()
		must.Get(n.Client.DescribeTable(r.Context(), &dynamodb.DescribeTableInput{TableName: new(orders)}, traced))
		if l := r.slowLine(id); l.Duration > 500*time.Millisecond || l.Slowest.Group != 1 || l.Slowest.Error == "" {
			r.Errorf("want a failed wait for the catalog of at most 500 ms, got %s", l.text)
		}
		r.Net.HealAll()
	})
}
