package trace_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage"
)

func TestStagesOfAnUnsampledRequestDoNotAllocate(t *testing.T) {
	var recorder trace.Recorder
	request := func(ctx context.Context) {
		trace.BeginWait(ctx, trace.Admission).End(nil)
		ctx, phase := trace.Enter(ctx, trace.Prepare)
		commit := trace.Begin(ctx, trace.Commit)
		if commit.Parent() != "" {
			t.Error("an unsampled request has a span")
		}
		commit.Split([]trace.Part{{Stage: trace.WALSync, Duration: time.Millisecond}})
		commit.EndAt(trace.Place{Group: 7, Node: "a", Attempt: 1}, nil)
		phase.End(nil)
	}
	for name, run := range map[string]func(){
		"without a recorder": func() { request(t.Context()) },
		"with a recorder": func() {
			request(recorder.Start(t.Context(), time.Now()))
			recorder.Stop().Release()
		},
	} {
		if n := testing.AllocsPerRun(100, run); n != 0 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
}

func TestSpansAreBoundedButTotalsAreComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		spans := tracetest.NewSpanRecorder()
		ctx, _ := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("").Start(t.Context(), "request")
		var recorder trace.Recorder
		ctx = recorder.Start(ctx, time.Now())
		for i := range 100 {
			timer := trace.Begin(ctx, trace.Request)
			time.Sleep(time.Duration(i+1) * time.Millisecond)
			timer.EndAt(trace.Place{Group: 7, Node: "b", Attempt: i + 1}, context.DeadlineExceeded)
		}
		trace.Begin(ctx, trace.Decide).End(nil)
		trace.BeginWait(ctx, trace.Admission).End(nil) // too short to count
		late := trace.Begin(ctx, trace.StoreRead)
		b := recorder.Stop()
		late.End(nil)

		names := map[string]int{}
		for _, s := range spans.Ended() {
			names[s.Name()]++
		}
		if want := map[string]int{"ask": trace.MaxStageSpans, "txn_commit": 1, "store_read": 1}; !maps.Equal(names, want) {
			t.Errorf("got the spans %v, want %v", names, want)
		}
		attributes := map[string]any{}
		for _, a := range b.Attributes() {
			attributes[string(a.Key)] = a.Value.AsInterface()
		}
		if want := map[string]any{
			"roundtable.stage_ms.ask": 5050.0, "roundtable.stage_count.ask": int64(100), "roundtable.stage_ms.txn_commit": 0.0,
			"roundtable.omitted_spans": int64(100 - trace.MaxStageSpans), "roundtable.stage_max_ms.ask": 100.0,
			"roundtable.slowest.stage": "ask", "roundtable.slowest.ms": 100.0, "roundtable.slowest.group": int64(7),
			"roundtable.slowest.node": "b", "roundtable.slowest.error": "timeout",
		}; !maps.Equal(attributes, want) {
			t.Errorf("got the totals %v, want %v", attributes, want)
		}
		want := trace.Pass{Stage: trace.Request, Place: trace.Place{Group: 7, Node: "b", Attempt: 100}, Duration: 100 * time.Millisecond, Failure: "timeout"}
		if b.Slowest != want || b.Attempts != 100 {
			t.Errorf("the slowest of %d attempts is %+v, want %+v", b.Attempts, b.Slowest, want)
		}
	})
}

func TestLaterPhasesGetSpansWithinABound(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	ctx, _ := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("").Start(t.Context(), "request")
	var recorder trace.Recorder
	ctx = recorder.Start(ctx, time.Now())
	phase := func(s trace.Stage, asks int) (created int) {
		before := len(spans.Ended())
		ctx, timer := trace.Enter(ctx, s)
		for range asks {
			trace.Begin(ctx, trace.Request).End(nil)
		}
		timer.End(nil)
		return len(spans.Ended()) - before
	}
	for range trace.MaxStageSpans {
		phase(trace.Prepare, 100)
	}
	if n := phase(trace.Prepare, 100); n != 0 {
		t.Errorf("a phase beyond the limit has %d spans", n)
	}
	if n := phase(trace.Decide, 1); n != 2 {
		t.Errorf("the commit and its call have %d spans", n)
	}
}

func TestErrorTypeIgnoresMessages(t *testing.T) {
	for want, err := range map[string]error{
		"":                         nil,
		"_OTHER":                   errors.New("secret"),
		"conditional_check_failed": storage.Errorf(storage.ConditionalCheckFailed, "secret"),
		"overloaded":               errcode.Overloaded.Wrap(storage.Errorf(storage.Unavailable, "secret")),
		"canceled":                 fmt.Errorf("secret: %w", context.Canceled),
		"refused":                  fmt.Errorf("secret: %w", trace.Failure("refused")),
	} {
		if got := trace.ErrorType(err); got != want {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}
