package dispatch

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// The peer that answers a consistent read checks its client epoch, after the read index has been applied.
//
//	ReadInEpoch request  epoch, method u8, request of that method
//	ReadInEpoch answer   answer of that method

type epochKey struct{}

// WithEpoch makes the consistent reads of ctx fail with ReadOnly at a partition that has fenced the epoch.
func WithEpoch(ctx context.Context, e *command.ClientEpoch) context.Context {
	return context.WithValue(ctx, epochKey{}, e)
}

func epochOf(ctx context.Context) *command.ClientEpoch {
	e, _ := ctx.Value(epochKey{}).(*command.ClientEpoch)
	return e
}

// checkEpoch avoids a typed nil.
func checkEpoch(m *machine.Partition, e *command.ClientEpoch) error {
	if err := m.CheckEpoch(e); err != nil {
		return err
	}
	return nil
}

// inEpoch returns what to send to another node for a request of the call.
func (c *call) inEpoch(method transport.Method, request []byte) (transport.Method, []byte) {
	if c.epoch == nil {
		return method, request
	}
	const room = 48
	return transport.ReadInEpoch, append(append(c.epoch.Append(make([]byte, 0, room+len(request))), byte(method)), request...)
}

func (d *Dispatcher) serveReadInEpoch(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	ctx = WithEpoch(ctx, command.ReadClientEpoch(&r))
	switch method := transport.Method(r.Byte()); {
	case r.Failed():
		reply(nil, r.Err(message))
	case method == transport.Read:
		d.serveGet(ctx, from, id, r.Rest, reply)
	case method == transport.FollowerGet:
		d.serveFollowerGet(ctx, from, id, r.Rest, reply)
	case method == transport.Page:
		d.servePage(ctx, from, id, r.Rest, reply)
	case method == transport.GetAll:
		d.serveGetAll(ctx, from, id, r.Rest, reply)
	default:
		reply(nil, storage.Validationf("method %d takes no client epoch", method))
	}
}

// takesEpoch reports whether a method reads items for clients.
func takesEpoch(method transport.Method) bool {
	return method == transport.Read || method == transport.Page || method == transport.GetAll
}
