package job_test

import (
	"context"
	"slices"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
)

func TestPanicFailsTheSpan(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		spans, configure := tracetest.NewSpanRecorder(), f.Configure
		f.Configure = func(c *node.Config) {
			configure(c)
			c.Tracer = trace.New(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer(trace.Scope))
		}
		f.start(oneNode, hooks(func(_ context.Context, hook string, j *job.Job) error {
			if hook == j.ID {
				panic("broken")
			}
			return nil
		}))
		for _, hook := range []string{"plan", "step", "finish"} {
			f.submit(hook)
			f.wantOutcome(hook, job.Failed)
			if !slices.ContainsFunc(spans.Ended(), func(s sdktrace.ReadOnlySpan) bool {
				return s.Name() == "job."+hook && s.Status().Description == "panic"
			}) {
				t.Errorf("no span shows the panic of %s", hook)
			}
		}
	})
}
