// Package rpc makes typed calls between the nodes of a cluster. A Method is declared once, and both
// the caller and the handler use it. The data path and Raft use the transport directly, with binary codecs.
package rpc

import (
	"context"
	"iter"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// Method describes a call. Request and Response are wire formats between releases. They are sent as
// JSON, except that None is an empty body and a []byte is sent as it is.
type Method[Request, Response any] struct {
	Number transport.Method
	Lane   transport.Lane
	// Group is passed to the handler.
	Group cluster.GroupID
	// Timeout bounds each call. If it is 0, only the context does, and Send and Stream cannot be used.
	Timeout time.Duration
	// Malformed returns the error for a request that cannot be decoded. The default is the decoder's.
	Malformed func(error) error

	self  cluster.NodeID
	local func() Response
}

// Caller is the part of transport.Transport that Call and Gather use.
type Caller interface {
	CallWait(ctx context.Context, to cluster.NodeID, lane transport.Lane, m transport.Method, g cluster.GroupID, body []byte) ([]byte, error)
}

// Result is the outcome of a call to one node.
type Result[Response any] struct {
	Node  cluster.NodeID
	Value Response
	Err   error
}

// For returns a Method whose calls are about a group.
func (m Method[Request, Response]) For(group cluster.GroupID) Method[Request, Response] {
	m.Group = group
	return m
}

// WithLocal returns a Method whose Call and Gather use local for the node self, instead of the transport.
func (m Method[Request, Response]) WithLocal(self cluster.NodeID, local func() Response) Method[Request, Response] {
	m.self, m.local = self, local
	return m
}

// Call sends a request and waits for the response. After an error, the response is zero.
func (m Method[Request, Response]) Call(ctx context.Context, t Caller, to cluster.NodeID, req Request) (resp Response, err error) {
	if m.local != nil && to == m.self {
		return m.local(), nil
	}
	body, err := encode(req)
	if err != nil {
		return resp, err
	}
	if m.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, m.Timeout)
		defer cancel()
	}
	return decodeResponse[Response](t.CallWait(ctx, to, m.Lane, m.Number, m.Group, body))
}

// Gather calls the nodes concurrently, and returns their results in the same order.
func (m Method[Request, Response]) Gather(ctx context.Context, t Caller, nodes []cluster.NodeID, req Request) []Result[Response] {
	return loop.Map(nodes, func(id cluster.NodeID) Result[Response] {
		resp, err := m.Call(ctx, t, id, req)
		return Result[Response]{id, resp, err}
	})
}

// Send sends a request and returns at once. done is called once, and must not block. It may be nil.
func (m Method[Request, Response]) Send(t *transport.Transport, to cluster.NodeID, req Request, done func(Response, error)) {
	finish := func(body []byte, err error) {
		if done != nil {
			done(decodeResponse[Response](body, err))
		}
	}
	if body, err := encode(req); err != nil {
		finish(nil, err)
	} else {
		t.Call(to, m.Lane, m.Number, m.Group, body, m.Timeout, finish)
	}
}

// Stream calls the nodes concurrently, and yields their results as they arrive, until ctx ends.
// A caller that has enough can stop without waiting for a node that is down.
func (m Method[Request, Response]) Stream(ctx context.Context, t *transport.Transport, nodes []cluster.NodeID, req Request) iter.Seq2[Response, error] {
	return func(yield func(Response, error) bool) {
		results := make(chan Result[Response], len(nodes))
		for _, id := range nodes {
			m.Send(t, id, req, func(resp Response, err error) { results <- Result[Response]{id, resp, err} })
		}
		for range nodes {
			select {
			case r := <-results:
				if !yield(r.Value, r.Err) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}
}

// Reply sends a response, or else an error. The rules of transport.Reply apply.
type Reply[Response any] = func(Response, error)

// Handler serves a Method. Like a transport.Handler, it must not block, and may reply later.
type Handler[Request, Response any] = func(from cluster.NodeID, group cluster.GroupID, req Request, reply Reply[Response])

// Handle registers a handler. The node must not have started.
func (m Method[Request, Response]) Handle(t *transport.Transport, h Handler[Request, Response]) {
	t.Handle(m.Number, m.Bind(h))
}

// HandleFunc is Handle for a function that returns the response without blocking.
func (m Method[Request, Response]) HandleFunc(t *transport.Transport, f func(Request) (Response, error)) {
	m.Handle(t, func(_ cluster.NodeID, _ cluster.GroupID, req Request, reply Reply[Response]) { reply(f(req)) })
}

// Bind returns the transport's handler, which decodes the requests of h and encodes its responses.
func (m Method[Request, Response]) Bind(h Handler[Request, Response]) transport.Handler {
	return func(from cluster.NodeID, group cluster.GroupID, body []byte, reply transport.Reply) {
		req, err := decode[Request](body)
		if err != nil {
			if m.Malformed != nil {
				err = m.Malformed(err)
			}
			reply(nil, err)
			return
		}
		h(from, group, req, func(resp Response, err error) {
			if err != nil {
				reply(nil, err)
				return
			}
			reply(encode(resp))
		})
	}
}
