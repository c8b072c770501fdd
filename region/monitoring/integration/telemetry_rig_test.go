package integration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

const (
	orders = "orders"
	// secret is in every key, value and attribute name. No span or line of the slow-request log may have it.
	secret = "s3cr3t"
	// usualSync is how long a WAL takes to sync, unless a test slows it down.
	usualSync = 2 * time.Millisecond
)

type span = sdktrace.ReadOnlySpan

// telemetryRig is a deployment whose spans and logs are collected.
type telemetryRig struct {
	*testing.T
	*processtest.Deployment
	spans *tracetest.SpanRecorder
	log   logBuffer
	// syncTime is how long every WAL takes to sync.
	syncTime atomic.Int64
	traces   int
}

// runTelemetry logs the requests that take 100 ms. Whatever the test does, it then looks for the secret.
func runTelemetry(t *testing.T, o processtest.Options, traced bool, test func(*telemetryRig)) {
	t.Parallel()
	r, configure := &telemetryRig{spans: tracetest.NewSpanRecorder()}, o.Configure
	r.syncTime.Store(int64(usualSync))
	o.Configure = func(c *process.Config) {
		c.Logger, c.SlowRequestThreshold = slog.New(slog.NewJSONHandler(&r.log, nil)), 100*time.Millisecond
		c.Node.LogFS = r.newDisk()
		if traced {
			c.Tuning.Tracers = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(r.spans))
		}
		if configure != nil {
			configure(c)
		}
	}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		r.T, r.Deployment = t, d
		test(r)
		for _, s := range r.spans.Ended() {
			text := fmt.Sprint(s.Name(), attributesOf(s), s.Status(), s.Events(), s.Links())
			if strings.Contains(text, secret) {
				t.Errorf("a span reveals data: %s", text)
			}
		}
		if text := fmt.Sprint(r.log.lines("slow request")); strings.Contains(text, secret) {
			t.Errorf("the slow-request log reveals data: %s", text)
		}
	})
}

// disk also gives embedded nodes a WAL that takes time.
type disk struct {
	*memfs.FS
	rig *telemetryRig
}

func (d disk) For(string) wal.FS { return d.rig.newDisk() }

func (r *telemetryRig) newDisk() disk {
	fs := memfs.New()
	fs.Intercept(func(op memfs.Op) error {
		if op.Kind == memfs.Sync {
			time.Sleep(time.Duration(r.syncTime.Load()))
		}
		return nil
	})
	return disk{fs, r}
}

// newTrace returns a trace ID, and the option that makes a request a part of that trace.
func (r *telemetryRig) newTrace() (id string, option func(*dynamodb.Options)) {
	r.traces++
	id = fmt.Sprintf("%032x", r.traces)
	return id, func(o *dynamodb.Options) {
		o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue("traceparent", "00-"+id+"-b7ad6b7169203331-01"))
	}
}

// trace holds spans by their path from the root, such as "DynamoDB.PutItem/ask/commit".
type trace map[string][]span

func (r *telemetryRig) trace(id string) trace {
	time.Sleep(10 * time.Millisecond) // a client can have its response before the request's span ends
	byID := map[[8]byte]span{}
	for _, s := range r.spans.Ended() {
		if s.SpanContext().TraceID().String() == id {
			byID[s.SpanContext().SpanID()] = s
		}
	}
	all := trace{}
	for _, s := range byID {
		path := s.Name()
		for p := byID[s.Parent().SpanID()]; p != nil; p = byID[p.Parent().SpanID()] {
			path = p.Name() + "/" + path
		}
		all[path] = append(all[path], s)
	}
	return all
}

// find returns a span whose path ends in a suffix, or nil.
func (t trace) find(suffix string) span {
	for path, spans := range t {
		if strings.HasSuffix("/"+path, "/"+suffix) {
			return spans[0]
		}
	}
	return nil
}

// want returns the span whose path ends in a suffix, and checks that it has attributes of the form "key=value".
func (r *telemetryRig) want(t trace, suffix string, attributes ...string) span {
	r.Helper()
	s := t.find(suffix)
	if s == nil {
		r.Fatalf("no span %s among %q", suffix, slices.Sorted(maps.Keys(t)))
	}
	r.wantAttributes(s, attributes...)
	return s
}

func (r *telemetryRig) wantAttributes(s span, attributes ...string) {
	r.Helper()
	for _, want := range attributes {
		if got := attributesOf(s); !slices.Contains(got, want) {
			r.Errorf("span %s lacks %s: it has %q", s.Name(), want, got)
		}
	}
}

func attributesOf(s span) (all []string) {
	for _, a := range s.Attributes() {
		all = append(all, fmt.Sprintf("%s=%v", a.Key, a.Value.AsInterface()))
	}
	return all
}

func durationOf(s span) time.Duration { return s.EndTime().Sub(s.StartTime()) }

// named returns the spans of all traces that have a name.
func (r *telemetryRig) named(name string) []span {
	return slices.DeleteFunc(r.spans.Ended(), func(s span) bool { return s.Name() != name })
}

// awaitSpan waits for the first span with a name.
func (r *telemetryRig) awaitSpan(name string) span {
	r.Helper()
	r.Await("the span "+name, func() bool { return len(r.named(name)) > 0 })
	return r.named(name)[0]
}

// line is a record of the log.
type line struct {
	Msg, Operation, Table, Exception, Request string
	TraceID                                   string `json:"trace_id"`
	Duration, Longest                         time.Duration
	Status, Attempts, Suppressed              int
	Stages                                    map[string]time.Duration
	Slowest                                   struct {
		Stage, Node, Error string
		Group              uint64
		Duration           time.Duration
	}
	// text is the whole record.
	text string
}

type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) lines(message string) (all []line) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for text := range strings.Lines(b.text.String()) {
		if l := (line{text: text}); json.Unmarshal([]byte(text), &l) == nil && l.Msg == message {
			all = append(all, l)
		}
	}
	return all
}

// slowLine returns the line of a trace in the slow-request log.
func (r *telemetryRig) slowLine(traceID string) line {
	r.Helper()
	time.Sleep(10 * time.Millisecond)
	lines := r.log.lines("slow request")
	at := slices.IndexFunc(lines, func(l line) bool { return l.TraceID == traceID })
	if at < 0 {
		r.Fatalf("no line for trace %s among %v", traceID, lines)
	}
	return lines[at]
}

func key(n int) processtest.Item { return processtest.Item{"pk": processtest.S(fmt.Sprint(secret, n))} }

func item(n int) processtest.Item {
	it := key(n)
	it[secret] = processtest.S(secret)
	return it
}

func put(table string, n int) *dynamodb.PutItemInput {
	return &dynamodb.PutItemInput{TableName: &table, Item: item(n)}
}

func consistentGet(table string, n int) *dynamodb.GetItemInput {
	return &dynamodb.GetItemInput{TableName: &table, Key: key(n), ConsistentRead: new(true)}
}
