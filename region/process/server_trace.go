package process

import "net/http"

// traced gives each request to h a span, if tracing is on. Panics are logged within the span, so that they have its
// trace ID.
func (o *ServerOptions) traced(h http.Handler) http.Handler {
	if o.Telemetry == nil || o.Telemetry.Tracer() == nil {
		return h
	}
	return o.Telemetry.TraceRequests(tellPanics(h, o.Logger))
}
