package awsjson

import (
	"log/slog"
	"net/http"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// ResponseID returns the request ID that a response has been given, or "".
func ResponseID(w http.ResponseWriter) string { return w.Header().Get("X-Amzn-Requestid") }

// TraceID returns the log attribute with a request's trace ID. While tracing is off, that is the one in the client's
// traceparent header. If there is none, the attribute is empty, and handlers omit it.
func TraceID(r *http.Request) slog.Attr {
	span := trace.SpanContextFromContext(r.Context())
	if !span.HasTraceID() {
		span = trace.SpanContextFromContext(propagation.TraceContext{}.Extract(r.Context(), propagation.HeaderCarrier(r.Header)))
	}
	if !span.HasTraceID() {
		return slog.Attr{}
	}
	return slog.String("trace_id", span.TraceID().String())
}
