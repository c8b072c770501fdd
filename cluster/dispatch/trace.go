package dispatch

import (
	"context"

	"go.opentelemetry.io/otel/attribute"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/trace"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// This file has requests that are traced told by spans: "commit" at the leader, from
// the command's arrival until it is applied, "read" where items are read, and "ask"
// while another node is asked for either.

// Trace sets the Tracer, nil for none. It must be called before the node serves.
func (d *Dispatcher) Trace(t *trace.Tracer) {
	if t == nil {
		return
	}
	d.tracer = t
	d.transport.HandleTraced(d.serveTraced)
}

// serveTraced begins the span of what another node asks for, and returns the Reply
// that ends it.
func (d *Dispatcher) serveTraced(parent trace.Parent, m transport.Method, id cluster.GroupID, reply transport.Reply) transport.Reply {
	name := "read"
	if m == transport.Execute {
		name = "commit"
	}
	ctx, end := d.tracer.Start(parent, name, trace.Group(id))
	return func(body []byte, err error) {
		if m == transport.Execute && err == nil && len(body) > 0 && body[0] == replyDone {
			if result, err := command.DecodeResult(body[1:]); err == nil {
				d.committed(ctx, id, result)
			}
		}
		end(err)
		reply(body, err)
	}
}

// traceCommit has the callback of a command that is proposed here end a span, too.
func (d *Dispatcher) traceCommit(c *call, done func(command.Result, error)) func(command.Result, error) {
	id := c.target.Group
	ctx, end := d.tracer.Start(c.parent, "commit", trace.Group(id))
	return func(result command.Result, err error) {
		if err == nil {
			d.committed(ctx, id, result)
		}
		end(err)
		done(result, err)
	}
}

// committed has other regions know what a write was part of.
func (d *Dispatcher) committed(ctx context.Context, id cluster.GroupID, result command.Result) {
	if result.Applied {
		d.tracer.Committed(id, result.Version, d.tracer.Of(ctx))
	}
}

// traceAsk makes one attempt at another node, with a span.
func (d *Dispatcher) traceAsk(c *call, method transport.Method, request []byte, reply transport.Reply) {
	ctx, end := d.tracer.Start(c.parent, "ask", trace.Group(c.target.Group), attribute.String("roundtable.node", string(c.node)))
	d.transport.CallTraced(d.tracer.Of(ctx), c.node, d.lane(c), method, c.target.Group, request, c.timeout(), func(body []byte, err error) {
		if err == nil && len(body) > 0 && body[0] == replyNotLeader {
			end(storage.Errorf(storage.NotLeader, "not the Raft leader"))
		} else {
			end(err)
		}
		reply(body, err)
	})
}
