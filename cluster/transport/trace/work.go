package trace

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

// Work is a unit of background work, such as a step of a job. It becomes a trace of one span, whose attributes have the
// totals of its stages. The span is created by End, so work that turns out to be an idle poll can simply omit that call.
// A nil Work does nothing.
type Work struct {
	tracer   *Tracer
	recorder Recorder
}

// BeginWork returns the context for the work. For a nil Tracer it returns ctx and nil.
func (t *Tracer) BeginWork(ctx context.Context) (context.Context, *Work) {
	if t == nil {
		return ctx, nil
	}
	w := &Work{tracer: t}
	return w.recorder.Start(ctx, time.Now()), w
}

// End creates the span. Only the type of err is recorded.
func (w *Work) End(name string, err error, attributes ...attribute.KeyValue) {
	if w == nil {
		return
	}
	b := w.recorder.Stop()
	defer b.Release()
	_, span := w.tracer.otel.Start(context.Background(), name, trace.WithTimestamp(w.recorder.start), trace.WithAttributes(attributes...))
	if span.IsRecording() {
		span.SetAttributes(b.Attributes()...)
		Fail(span, err)
	}
	span.End()
}
