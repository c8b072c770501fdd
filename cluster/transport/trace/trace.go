// Package trace creates the OpenTelemetry spans that follow a request across nodes and regions. It propagates a
// request's trace context over the wire, and remembers the trace of a write so that its replication to other regions
// can join that trace.
//
// Code marks each Stage of a request once, with Begin or BeginWait. The request's Recorder adds up the times, which
// the slow-request log needs even while tracing is off, and creates spans only if the request is sampled. Neither gets
// keys, values or error messages.
//
// A nil Tracer means that tracing is off, and costs nothing: callers check for nil first. With a Tracer, only
// sampled requests allocate.
package trace

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// Parent identifies a parent span, in the format of a traceparent header (https://www.w3.org/TR/trace-context/). It
// is empty if the request is not traced.
type Parent string

// Tracer creates spans. It is safe for concurrent use.
type Tracer struct {
	otel trace.Tracer

	mu struct {
		sync.Mutex
		// writes holds the commit spans of the last maxWrites sampled writes. order is a ring buffer of its keys.
		writes map[write]Parent
		order  [maxWrites]write
		next   int
	}
}

// write identifies one version of an item.
type write struct {
	group   cluster.GroupID
	version hlc.Version
}

// maxWrites bounds the number of remembered writes. If a write is replicated after its eviction, or before it is
// recorded, its trace ends in this region.
const maxWrites = 4096

// New returns a Tracer, or nil if t is nil.
func New(t trace.Tracer) *Tracer {
	if t == nil {
		return nil
	}
	tracer := &Tracer{otel: t}
	tracer.mu.writes = map[write]Parent{}
	return tracer
}

// Of returns the current span of ctx. It is empty unless the trace is sampled.
func (t *Tracer) Of(ctx context.Context) Parent {
	if t == nil || !trace.SpanContextFromContext(ctx).IsSampled() {
		return ""
	}
	return parentOf(ctx)
}

func parentOf(ctx context.Context) Parent {
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return Parent(carrier.Get("traceparent"))
}

// Start starts a child span of parent. It returns a context for the span's own children and stages, and a function that
// ends the span. A non-nil error marks the span as failed, with its ErrorType.
func (t *Tracer) Start(parent Parent, name string, attributes ...attribute.KeyValue) (ctx context.Context, end func(error)) {
	carrier := propagation.MapCarrier{"traceparent": string(parent)}
	ctx = propagation.TraceContext{}.Extract(context.Background(), carrier)
	ctx, span := t.otel.Start(ctx, name, trace.WithAttributes(attributes...))
	r := new(Recorder)
	return r.Start(ctx, time.Now()), func(err error) {
		r.Stop().Release()
		Fail(span, err)
		span.End()
	}
}

// Group returns the span attribute that identifies a partition.
func Group(id cluster.GroupID) attribute.KeyValue {
	return attribute.Int64("roundtable.group", int64(id))
}

// Table returns the span attribute that names a table.
func Table(name string) attribute.KeyValue { return semconv.DBCollectionName(name) }

// Committed records the span in which a write was committed.
func (t *Tracer) Committed(group cluster.GroupID, v hlc.Version, in Parent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.writes, t.mu.order[t.mu.next])
	w := write{group, v}
	t.mu.order[t.mu.next], t.mu.writes[w] = w, in
	t.mu.next = (t.mu.next + 1) % maxWrites
}

// Commit returns the span in which an item version was committed. It is empty if the write was not traced or has
// been evicted.
func (t *Tracer) Commit(group cluster.GroupID, v hlc.Version) Parent {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.writes[write{group, v}]
}
