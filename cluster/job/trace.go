package job

import (
	"context"

	"go.opentelemetry.io/otel/attribute"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
)

// traced runs a hook or a step of a job as a trace of its own, since a job may have millions. A call that only finds
// that it has to wait gets no span.
func (m *Manager) traced(ctx context.Context, name string, j *Job, call func(context.Context) error, attributes ...attribute.KeyValue) error {
	ctx, work := m.opts.Node.Tracer().BeginWork(ctx)
	if work == nil {
		return call(ctx)
	}
	var err error = trace.Failure("panic") // unless call returns
	defer func() {
		if !isWaiting(err) {
			work.End(name, err, append(attributes,
				attribute.String("roundtable.job.id", j.ID), attribute.String("roundtable.job.kind", j.Kind), attribute.String("roundtable.job.subject", j.Subject))...)
		}
	}()
	err = call(ctx)
	return err
}
