package router

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
)

func TestCommitSpanFailsIfTheTransactionIsAborted(t *testing.T) {
	for name, c := range map[string]struct {
		loseCommand, loseReply, timeOut bool
		failure                         string
	}{
		"lost reply":   {loseReply: true},
		"lost command": {loseCommand: true, failure: "aborted"},
		"timeout":      {timeOut: true, failure: "aborted"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBank(t)
			defer b.close()
			var steps atomic.Int64
			r := b.router(func() (before, after bool) {
				if steps.Add(1) != 3 { // the commit follows two locks
					return false, false
				}
				if c.timeOut {
					time.Sleep(6 * time.Second)
					b.recover(b.router(nil))
				}
				return c.loseCommand, c.loseReply
			})
			defer r.Close()
			spans := tracetest.NewSpanRecorder()
			ctx, end := trace.New(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer(trace.Scope)).Start("", "request")
			_, err := r.Transact(ctx, b.move(0, 4, 7), nil)
			end(err)
			ended := spans.Ended()
			at := slices.IndexFunc(ended, func(s sdktrace.ReadOnlySpan) bool { return s.Name() == "txn_commit" })
			if at < 0 {
				t.Fatalf("%s: the commit has no span", name)
			}
			if got := ended[at].Status().Description; got != c.failure {
				t.Errorf("%s: the commit's failure is %q, want %q", name, got, c.failure)
			}
		})
	}
}
