package telemetry

import (
	"context"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	stages "github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Tracer returns the tracer. It is nil if tracing is off, and callers must then skip all tracing work.
func (t *Telemetry) Tracer() trace.Tracer { return t.tracer }

// LogsSlowRequests reports whether ExplainRequests needs the stages of requests that are not sampled.
func (t *Telemetry) LogsSlowRequests() bool { return t.slow != nil }

// TraceRequests creates a span for each request to h, in the trace that its traceparent header names or in a new
// one. Without a Tracer it returns h.
func (t *Telemetry) TraceRequests(h http.Handler) http.Handler {
	if t.tracer == nil {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := propagation.TraceContext{}.Extract(r.Context(), propagation.HeaderCarrier(r.Header))
		ctx, span := t.tracer.Start(ctx, spanName(r.Method), trace.WithSpanKind(trace.SpanKindServer))
		var failure error = stages.Failure("aborted")
		// If End itself were deferred, it would record the value of a panic, which may quote an item.
		defer func() {
			if id := awsjson.ResponseID(w); id != "" {
				span.SetAttributes(semconv.AWSRequestID(id))
			}
			stages.Fail(span, failure)
			span.End()
		}()
		h.ServeHTTP(w, r.WithContext(ctx))
		failure = nil
	})
}

// spanName names a request until its operation is known. Anybody can send any text as a method.
func spanName(method string) string {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions:
		return method
	}
	return "HTTP"
}

// ExplainRequests wraps observe so that a request's outcome is also recorded in its span, and logged if it was slow.
// If both are off it returns observe. tablesOf is called only for requests that are sampled or logged.
func (t *Telemetry) ExplainRequests(observe func(context.Context, awsjson.Observation), tablesOf func(*awsjson.Request) []string) func(context.Context, awsjson.Observation) {
	if t.tracer == nil && t.slow == nil {
		return observe
	}
	return func(ctx context.Context, o awsjson.Observation) {
		observe(ctx, o)
		if o.Stages == nil {
			return
		}
		took := time.Since(o.Start)
		logged, sampled := o.Operation != "" && t.slow.admit(took, o.Stages.ExpectedWait), t.tracer != nil && stages.Sampled(ctx)
		if !logged && !sampled {
			return
		}
		var tables []string
		if o.Request.Authenticated() { // a stranger's request is not worth parsing
			tables = tablesOf(o.Request)
		}
		if logged {
			t.slow.keep(&o, took, tables)
			t.slow.write(ctx, &o, took, tables)
		}
		if sampled {
			describe(trace.SpanFromContext(ctx), &o, tables)
		}
	}
}

// describe follows https://opentelemetry.io/docs/specs/semconv/db/dynamodb/.
func describe(span trace.Span, o *awsjson.Observation, tables []string) {
	span.SetAttributes(semconv.HTTPResponseStatusCode(o.Status), semconv.HTTPRequestBodySize(o.In), semconv.HTTPResponseBodySize(o.Out))
	span.SetAttributes(o.Stages.Attributes()...)
	if o.Operation != "" {
		service, method := o.Method()
		span.SetName(service + "." + method)
		span.SetAttributes(attribute.String("rpc.system", "aws-api"), attribute.String("rpc.service", service), semconv.RPCMethod(method))
		if strings.HasPrefix(o.Request.Target, "DynamoDB") { // and DynamoDBStreams
			span.SetAttributes(semconv.DBSystemNameAWSDynamoDB, semconv.DBOperationName(method))
		}
	}
	if len(tables) > 0 {
		span.SetAttributes(semconv.AWSDynamoDBTableNames(tables...))
	}
	if len(tables) == 1 {
		span.SetAttributes(stages.Table(tables[0]))
	}
	if o.Exception != "" {
		span.SetAttributes(semconv.ErrorTypeKey.String(o.Exception))
	}
	if o.Status >= http.StatusInternalServerError {
		span.SetStatus(codes.Error, o.Exception)
	}
}
