package trace

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

// Scope is the name of the instrumentation scope of all spans.
const Scope = "github.com/roundtabledb/roundtable"

const (
	// MaxStageSpans bounds the spans of each stage in one request, apart from phaseSpans.
	MaxStageSpans = 32
	// phaseSpans is how many spans of each stage at a partition a phase may have even if earlier ones have reached
	// MaxStageSpans. Otherwise the hundred locks of a transaction would leave its commit unexplained.
	phaseSpans = 4
)

// minWait is the shortest Wait that is recorded.
const minWait = time.Millisecond

// Recorder measures the stages of one request, and creates their spans if the request is sampled. It is the request's
// context, so it takes no allocation if it is a field of something that the request has anyway. It is used only once,
// and is safe for concurrent use after Start.
type Recorder struct {
	context.Context
	start time.Time
	spans trace.Tracer // nil unless the request is sampled

	mu sync.Mutex
	// breakdown is nil after Stop, since work that outlives the request may still have its context.
	breakdown *Breakdown
}

type recorderKey struct{}

// Value implements context.Context.
func (r *Recorder) Value(key any) any {
	if _, ok := key.(recorderKey); ok {
		return r
	}
	return r.Context.Value(key)
}

func recorderOf(ctx context.Context) *Recorder {
	r, _ := ctx.Value(recorderKey{}).(*Recorder)
	return r
}

// Sampled reports whether ctx has a span that will be exported.
func Sampled(ctx context.Context) bool { return trace.SpanFromContext(ctx).IsRecording() }

// Start returns the context for a request that began at the given time.
func (r *Recorder) Start(ctx context.Context, began time.Time) context.Context {
	r.Context, r.start, r.breakdown = ctx, began, breakdowns.Get().(*Breakdown)
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		r.spans = span.TracerProvider().Tracer(Scope)
	}
	return r
}

// Stop returns the measurements, or nil if r is not running. The caller should Release them.
func (r *Recorder) Stop() *Breakdown {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.breakdown
	r.breakdown = nil
	return b
}

func (r *Recorder) add(p Pass, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.breakdown != nil {
		r.breakdown.add(p, err)
	}
}

// startSpan returns nil if the request is not sampled or the stage has enough spans.
func (r *Recorder) startSpan(ctx context.Context, s Stage, began time.Duration) trace.Span {
	if r.spans == nil || !r.countSpan(s) {
		return nil
	}
	_, span := r.spans.Start(ctx, s.String(), trace.WithTimestamp(r.start.Add(began)))
	return span
}

func (r *Recorder) countSpan(s Stage) (allowed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.breakdown == nil {
		return false
	}
	total := &r.breakdown.totals[s]
	if total.spans == MaxStageSpans {
		r.breakdown.omitted++
		return false
	}
	total.spans++
	return true
}

// allowPhaseSpans does not raise the limits of the stages that contain others, so the number of spans stays bounded.
func (r *Recorder) allowPhaseSpans() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.breakdown == nil {
		return
	}
	for s := Request; s <= StoreRead; s++ {
		total := &r.breakdown.totals[s]
		total.spans = min(total.spans, MaxStageSpans-phaseSpans)
	}
}

// Timer measures one pass through a stage. The zero value does nothing.
type Timer struct {
	recorder *Recorder
	span     trace.Span // nil if the pass has none
	began    time.Duration
	stage    Stage
}

// Begin starts a stage. It allocates only for a sampled request, and reads the clock only if ctx has a Recorder.
func Begin(ctx context.Context, s Stage) Timer {
	r := recorderOf(ctx)
	if r == nil {
		return Timer{}
	}
	began := time.Since(r.start)
	return Timer{recorder: r, span: r.startSpan(ctx, s, began), began: began, stage: s}
}

// Enter is Begin for a stage that contains others. It also returns their context.
func Enter(ctx context.Context, s Stage) (context.Context, Timer) {
	t := Begin(ctx, s)
	if t.span != nil {
		t.recorder.allowPhaseSpans()
	}
	return t.Context(ctx), t
}

// Context returns ctx with the pass's span as the parent of new spans.
func (t Timer) Context(ctx context.Context) context.Context {
	if t.span == nil {
		return ctx
	}
	return trace.ContextWithSpan(ctx, t.span)
}

// Parent identifies the pass's span to another node. It is empty if there is none.
func (t Timer) Parent() Parent {
	if t.span == nil {
		return ""
	}
	return parentOf(t.Context(context.Background()))
}

// HasSpan reports whether it is worth computing attributes.
func (t Timer) HasSpan() bool { return t.span != nil }

// SetAttributes describes the pass's span, if it has one.
func (t Timer) SetAttributes(attributes ...attribute.KeyValue) {
	if t.span != nil {
		t.span.SetAttributes(attributes...)
	}
}

// Stage returns the stage that is being measured.
func (t Timer) Stage() Stage { return t.stage }

// As returns a Timer that counts the pass towards another stage, for work whose kind is known only at its end.
func (t Timer) As(s Stage) Timer {
	if t.stage = s; t.span != nil {
		t.span.SetName(s.String())
	}
	return t
}

// End ends the pass. Only the type of err is recorded.
func (t Timer) End(err error) { t.EndAt(Place{}, err) }

// EndAt is End for work at a partition or a node.
func (t Timer) EndAt(place Place, err error) {
	if t.recorder != nil {
		t.end(place, time.Since(t.recorder.start)-t.began, err)
	}
}

func (t Timer) end(place Place, took time.Duration, err error) {
	t.recorder.add(Pass{Stage: t.stage, Place: place, Duration: took}, err)
	if t.span != nil {
		t.span.SetAttributes(place.attributes()...)
		Fail(t.span, err)
		t.span.End(trace.WithTimestamp(t.recorder.start.Add(t.began + took)))
	}
}

// Part is a stage that was measured without a Timer.
type Part struct {
	Stage    Stage
	Duration time.Duration
}

// Add adds parts of the pass that another node has measured. That node creates their spans.
func (t Timer) Add(parts []Part) {
	if t.recorder == nil {
		return
	}
	for _, p := range parts {
		t.recorder.add(Pass{Stage: p.Stage, Duration: p.Duration}, nil)
	}
}

// Split records consecutive parts, the first of which began with the pass. Their spans get the attributes.
func (t Timer) Split(parts []Part, attributes ...attribute.KeyValue) {
	if t.span == nil {
		t.Add(parts)
		return
	}
	t.recorder.split(t.Context(context.Background()), t.began, parts, attributes)
}

// Split is Timer.Split for parts of the current span of ctx, the first of which began at the given time.
func Split(ctx context.Context, began time.Time, parts []Part, attributes ...attribute.KeyValue) {
	if r := recorderOf(ctx); r != nil {
		r.split(ctx, began.Sub(r.start), parts, attributes)
	}
}

func (r *Recorder) split(ctx context.Context, at time.Duration, parts []Part, attributes []attribute.KeyValue) {
	for _, p := range parts {
		t := Timer{recorder: r, span: r.startSpan(ctx, p.Stage, at), began: at, stage: p.Stage}
		t.SetAttributes(attributes...)
		t.end(Place{}, p.Duration, nil)
		at += p.Duration
	}
}

// Wait measures a stage that most requests pass without delay. The zero value does nothing.
type Wait struct {
	ctx   context.Context
	timer Timer
}

// BeginWait starts a stage that is recorded only if it takes a millisecond or fails.
func BeginWait(ctx context.Context, s Stage) Wait {
	r := recorderOf(ctx)
	if r == nil {
		return Wait{}
	}
	return Wait{ctx, Timer{recorder: r, began: time.Since(r.start), stage: s}}
}

// End ends the wait. Only the type of err is recorded.
func (w Wait) End(err error) {
	t := w.timer
	if t.recorder == nil {
		return
	}
	if took := time.Since(t.recorder.start) - t.began; took >= minWait || err != nil {
		t.span = t.recorder.startSpan(w.ctx, t.stage, t.began)
		t.end(Place{}, took, err)
	}
}

// ExpectWait declares that a request may wait that long by design, as a long poll does, without being slow.
func ExpectWait(ctx context.Context, d time.Duration) {
	r := recorderOf(ctx)
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.breakdown != nil {
		r.breakdown.ExpectedWait += d
	}
}
