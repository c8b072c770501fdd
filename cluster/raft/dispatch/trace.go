package dispatch

import (
	"context"

	"go.opentelemetry.io/otel/attribute"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage/command"
)

// This file measures commands and reads. Each attempt is one stage of its request: "commit" if this node leads, "ask"
// for a call to another node, or "read_index" for the wait until a local peer may answer. On the other node, a traced
// call has the span "commit" or "read".

// tracing records the stages and spans of requests.
type tracing struct {
	tracer *trace.Tracer // nil if nothing is traced
	// tableName may be nil.
	tableName func(cluster.GroupID) string
}

// Trace sets the Tracer, nil for none. It must be called before the node serves.
func (d *Dispatcher) Trace(t *trace.Tracer) {
	if t == nil {
		return
	}
	d.tracing.tracer = t
	d.transport.TraceWith(d.tracing.serveTraced)
}

// NameTables sets how spans find the table of a group. name returns "" if it is not known. NameTables must be called
// before the node serves or calls.
func (d *Dispatcher) NameTables(name func(cluster.GroupID) string) { d.tracing.tableName = name }

// attributes describes a group for a span.
func (tr *tracing) attributes(id cluster.GroupID) []attribute.KeyValue {
	all := []attribute.KeyValue{trace.Group(id)}
	if tr.tableName != nil {
		if name := tr.tableName(id); name != "" {
			all = append(all, trace.Table(name))
		}
	}
	return all
}

// begin starts a stage at a group.
func (tr *tracing) begin(ctx context.Context, s trace.Stage, id cluster.GroupID) trace.Timer {
	t := trace.Begin(ctx, s)
	if t.HasSpan() {
		t.SetAttributes(tr.attributes(id)...)
	}
	return t
}

// timeStoreRead runs a read of the local store as a stage. Only its span tells what came from the disk, because
// finding out takes two system calls.
func timeStoreRead[T any](ctx context.Context, tr *tracing, id cluster.GroupID, read func() (T, error)) (found T, err error) {
	timer := tr.begin(ctx, trace.StoreRead, id)
	if !timer.HasSpan() {
		found, err = read()
	} else if n := diskBytesOf(func() { found, err = read() }); n > 0 {
		timer.SetAttributes(attribute.Int64("roundtable.disk_read_bytes", n))
	}
	timer.EndAt(trace.Place{Group: id}, err)
	return found, err
}

// beginAttempt starts to measure the attempt under way, and returns its span for work on other goroutines and nodes.
func (tr *tracing) beginAttempt(c *call, s trace.Stage) trace.Parent {
	c.timer = tr.begin(c.ctx, s, c.target.Group)
	return c.timer.Parent()
}

// endAttempt records the attempt under way.
func (tr *tracing) endAttempt(c *call, a *answer) {
	t := c.timer
	c.timer = trace.Timer{}
	switch parts := a.times.parts(); {
	case t.Stage() == trace.ReadIndex && a.err == nil && a.peer == nil:
		t = t.As(trace.Request) // the local peer was behind, so the leader has served the read
	case !a.times.known():
	case a.local && t.HasSpan():
		t.Split(parts[:], tr.attributes(c.target.Group)...)
	default:
		t.Add(parts[:])
	}
	t.EndAt(trace.Place{Group: c.target.Group, Node: c.node, Attempt: c.attempts}, a.err)
}

const (
	errNotLeader trace.Failure = "not_leader"
	errNoAnswer  trace.Failure = "no_answer"
)

// serveTraced starts the span for another node's request, and returns a Reply that ends it.
func (tr *tracing) serveTraced(parent trace.Parent, m transport.Method, id cluster.GroupID, reply transport.Reply) (context.Context, transport.Reply) {
	name, attributes := "read", tr.attributes(id)
	switch m {
	case transport.Execute:
		name = trace.Commit.String()
	case transport.VectorSearch:
		name, attributes = trace.IndexSearch.String(), nil // it covers several groups
	}
	ctx, end := tr.tracer.Start(parent, name, attributes...)
	return ctx, func(body []byte, err error) {
		if err == nil && m != transport.VectorSearch && len(body) > 0 && body[0] == replyNotLeader {
			end(errNotLeader)
		} else {
			end(err)
		}
		reply(body, err)
	}
}

// committed records the span of a write, so that its replication to other regions joins the trace.
func (tr *tracing) committed(in trace.Parent, id cluster.GroupID, result *command.Result) {
	if in != "" && tr.tracer != nil && result.Applied {
		tr.tracer.Committed(id, result.Version, in)
	}
}
