package routing

import (
	"net/http"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	stages "github.com/roundtabledb/roundtable/cluster/transport/trace"
)

// tracedHeader returns the header to forward, which makes the target's span a child of this node's. A traceparent that
// the client has signed cannot be replaced, so the two spans are then siblings.
func tracedHeader(r *http.Request) http.Header {
	if !trace.SpanContextFromContext(r.Context()).IsValid() {
		return r.Header
	}
	if signature := r.Header.Get("Authorization") + r.URL.RawQuery; strings.Contains(signature, "traceparent") || strings.Contains(signature, "tracestate") {
		return r.Header
	}
	header := r.Header.Clone()
	propagation.TraceContext{}.Inject(r.Context(), propagation.HeaderCarrier(header))
	return header
}

// describeSpan completes the span of a forwarded request, if it has one.
func describeSpan(r *http.Request, region, outcome string, failed bool) {
	span := trace.SpanFromContext(r.Context())
	if !span.IsRecording() {
		return
	}
	span.SetName("forward")
	span.SetAttributes(attribute.String("roundtable.remote_region", region))
	if failed {
		stages.Fail(span, stages.Failure(outcome))
	}
}
