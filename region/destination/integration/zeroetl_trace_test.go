package integration

import (
	"slices"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestOnlyRoundsWithChangesAreTraced(t *testing.T) {
	runTraced(t, func(r *zeroETLRig, rounds func() []sdktrace.ReadOnlySpan) {
		time.Sleep(2 * time.Minute)
		if n := len(rounds()); n > 0 {
			r.Fatalf("%d idle rounds have a span", n)
		}
		r.put("1", "a")
		r.sync()
		if got := rounds(); len(got) != 1 || !slices.Contains(got[0].Attributes(), trace.Table(table)) {
			r.Fatalf("got %v", got)
		}
	})
}

// runTraced starts an integration, and gives the test a function that returns the spans of its deliveries.
func runTraced(t *testing.T, test func(r *zeroETLRig, rounds func() []sdktrace.ReadOnlySpan)) {
	spans := tracetest.NewSpanRecorder()
	traced := func(c *process.Config) {
		c.Tuning.Tracers = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	}
	runZeroETL(t, processtest.Options{Configure: traced}, func(r *zeroETLRig) {
		r.enablePITR()
		must.Succeed(r.T, r.create("copy"))
		r.sync()
		test(r, func() []sdktrace.ReadOnlySpan {
			return slices.DeleteFunc(spans.Ended(), func(s sdktrace.ReadOnlySpan) bool { return s.Name() != "deliver.warehouse" })
		})
	})
}

func lagOf(s sdktrace.ReadOnlySpan) time.Duration {
	attributes := attribute.NewSet(s.Attributes()...)
	lag, _ := attributes.Value("roundtable.lag_ms")
	return time.Duration(lag.AsInt64()) * time.Millisecond
}

func TestUnreachableWarehouseIsTraced(t *testing.T) {
	runTraced(t, func(r *zeroETLRig, rounds func() []sdktrace.ReadOnlySpan) {
		r.fake.with(func() { r.fake.down = true })
		r.put("1", "a")
		time.Sleep(2 * time.Minute)
		if len(rounds()) == 0 {
			r.Error("no span shows the outage")
		}
		for _, s := range rounds() {
			if s.Status().Description != "connection_failed" || !slices.Contains(s.Attributes(), trace.Table(table)) || lagOf(s) > 3*time.Minute {
				r.Errorf("got %v with %v", s.Status(), s.Attributes())
			}
		}
	})
}

func TestIdleTimeIsNotLag(t *testing.T) {
	runTraced(t, func(r *zeroETLRig, rounds func() []sdktrace.ReadOnlySpan) {
		time.Sleep(40 * time.Second)
		r.put("1", "a")
		r.sync()
		if lag := lagOf(rounds()[0]); lag <= 0 || lag >= 40*time.Second {
			r.Errorf("the lag is %v", lag)
		}
	})
}
