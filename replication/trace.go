package replication

import (
	"context"

	"go.opentelemetry.io/otel/attribute"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/replication/link"
)

// A write's trace continues across regions. The "ship" span lasts from sending a
// replication batch until its reply. The "merge" span, in the receiving region, lasts until
// every write in the batch is committed or has lost a conflict.

// maxTraces limits the traced writes per batch.
const maxTraces = 16

// tracedLink is a link that records spans for its batches.
type tracedLink struct {
	*link.Link
	tracer *trace.Tracer
	remote string
	// attributes is Replicator.spanAttributes.
	attributes func(remote string, s *link.Shipment) []attribute.KeyValue
}

// spanAttributes names the other region of a batch, and its table if this region has it.
func (r *Replicator) spanAttributes(remote string, s *link.Shipment) []attribute.KeyValue {
	all := []attribute.KeyValue{attribute.String("roundtable.remote_region", remote)}
	if t, ok := r.tables.Table(s.Table); ok {
		all = append(all, trace.Table(t.Name))
	}
	return all
}

// Ship sends a batch and ends its spans when the reply arrives.
func (l tracedLink) Ship(s *link.Shipment, done func(link.Verdict, error)) {
	ends := l.begin(s)
	l.Link.Ship(s, func(v link.Verdict, err error) {
		for _, end := range ends {
			end(failureOf(v, err))
		}
		done(v, err)
	})
}

// failureOf returns the outcome of a batch for its spans. The verdict's reason is left out, since it may quote an item.
func failureOf(v link.Verdict, err error) error {
	if err == nil && !v.Done {
		return trace.Failure("refused")
	}
	return err
}

// begin starts a span for each traced write in a batch.
func (l tracedLink) begin(s *link.Shipment) (ends []func(error)) {
	s.Traces = nil
	states, err := s.States()
	if err != nil {
		return nil // the receiver reports the malformed batch
	}
	group := cluster.GroupID(s.Source)
	for _, st := range states {
		parent := l.tracer.Commit(group, st.Version)
		if parent == "" {
			continue
		}
		ctx, end := l.tracer.Start(parent, "ship", append(l.attributes(l.remote, s), trace.Group(group))...)
		s.Traces, ends = append(s.Traces, l.tracer.Of(ctx)), append(ends, end)
		if len(ends) == maxTraces {
			break
		}
	}
	return ends
}

// receive merges a batch and records spans for its traced writes.
func (r *Replicator) receive(ctx context.Context, from string, s *link.Shipment) (v link.Verdict) {
	if r.config.Tracer != nil {
		for _, parent := range s.Traces[:min(len(s.Traces), maxTraces)] {
			_, end := r.config.Tracer.Start(parent, "merge", r.spanAttributes(from, s)...)
			defer func() { end(failureOf(v, nil)) }()
		}
	}
	return r.receiver.Receive(ctx, from, s)
}
