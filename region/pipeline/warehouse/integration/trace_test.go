package integration_test

import (
	"slices"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/roundtabledb/roundtable/cluster/trace"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestOnlyRoundsWithChangesAreTraced(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	traced := func(c *process.Config) {
		c.Tuning.Tracers = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	}
	rounds := func() []sdktrace.ReadOnlySpan {
		return slices.DeleteFunc(spans.Ended(), func(s sdktrace.ReadOnlySpan) bool { return s.Name() != "deliver.warehouse" })
	}
	run(t, processtest.Options{Configure: traced}, func(r *rig) {
		r.enablePITR()
		r.must(r.create("copy"))
		r.sync()
		time.Sleep(2 * time.Minute)
		if n := len(rounds()); n > 0 {
			r.Fatalf("%d idle rounds have a span", n)
		}
		r.put("1", "a")
		r.sync()
		if got := rounds(); len(got) != 1 || !slices.Contains(got[0].Attributes(), trace.Table(orders)) {
			r.Fatalf("got %v", got)
		}
	})
}
