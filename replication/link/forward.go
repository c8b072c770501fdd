package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"

	pb "github.com/roundtabledb/roundtable/proto/replication"
)

const (
	// forwardChunk is the most body that one message carries.
	forwardChunk = 64 << 10
	// forwardWindow bounds what is buffered of a response that its client reads slowly.
	forwardWindow = 256 << 10
	// nodeTimeout bounds the handshake with one node, and regionTimeout the search for a node.
	nodeTimeout   = 3 * time.Second
	regionTimeout = 10 * time.Second
	// extraAttempts is how many handshakes may follow the first one with each address.
	extraAttempts = 3
)

var errHandshakeTimeout = errors.New("handshake timed out")

// The errors of Forward wrap one of these.
var (
	// ErrUnreachable means that no node accepted the request. It was not delivered.
	ErrUnreachable = errors.New("no node accepted the request")
	// ErrRequestBody means that reading Request.Rest failed, so the request was abandoned.
	ErrRequestBody = errors.New("failed to read the request body")
	// ErrInterrupted means that the request may have been executed.
	ErrInterrupted = errors.New("the forwarded request was interrupted")
)

// Request is a client's HTTP request.
type Request struct {
	// URI is the path and the query, as sent.
	Method, URI, Host string
	Header            map[string][]string
	// ContentLength is -1 if the client did not declare it.
	ContentLength int64
	// Body is the start of the body and should be small. Rest is the remainder, or nil. It is
	// transferred only when the other region reads it, so that region can refuse it unseen.
	Body []byte
	Rest io.Reader
	// ClientAddress and ClientTLS describe the client's connection.
	ClientAddress string
	ClientTLS     bool
	// Route tells the other region's global endpoint why it gets the request. It may be nil.
	Route []byte
	// Obsolete, if set, ends the search for a node once it reports true.
	Obsolete func() bool
}

// Response is the other region's response to a Request.
type Response struct {
	Status int
	Header map[string][]string
	// Body must be closed.
	Body io.ReadCloser
}

// Forward has the other region serve a client's request. It may try several nodes for the
// handshake, but sends the request at most once. ctx also bounds reading the response.
func (l *Link) Forward(ctx context.Context, r *Request) (*Response, error) {
	call, err := l.findNode(ctx, r.Obsolete)
	if err != nil {
		return nil, err
	}
	response, err := call.roundTrip(r)
	if err != nil {
		call.cancel()
	}
	return response, err
}

// forwardCall is a Forward stream after its handshake.
type forwardCall struct {
	stream grpc.BidiStreamingClient[pb.ForwardRequest, pb.ForwardReply]
	cancel context.CancelFunc
	ready  bool
}

// findNode returns a call to a node that is ready, or else to one that at least accepts requests.
func (l *Link) findNode(ctx context.Context, obsolete func() bool) (*forwardCall, error) {
	addresses := l.options.Addresses
	first, deadline := int(l.forwarding.preferred.Load()), time.Now().Add(regionTimeout)
	var fallback *forwardCall
	var errs []error
	queue := make([]int, len(addresses), len(addresses)+extraAttempts)
	for i := range queue {
		queue[i] = (first + i) % len(addresses)
	}
	for i := 0; i < len(queue) && ctx.Err() == nil && time.Now().Before(deadline); i++ {
		if i > 0 && obsolete != nil && obsolete() {
			break
		}
		at := queue[i]
		conn, err := l.forwarding.acquire(l, addresses[at])
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", addresses[at], err))
			continue
		}
		call, err := l.openCall(ctx, conn)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("%s: %w", addresses[at], err))
		case call.ready:
			if fallback != nil {
				fallback.cancel()
			}
			return call, nil
		case fallback == nil:
			fallback = call
		default:
			call.cancel()
		}
		l.forwarding.preferred.CompareAndSwap(int64(at), int64((at+1)%len(addresses)))
		// The address may be a load balancer's, so a new connection may reach a better node.
		if ctx.Err() == nil && l.forwarding.retire(conn) && !errors.Is(err, errHandshakeTimeout) && len(queue) < cap(queue) {
			queue = append(queue, at)
		}
	}
	if fallback != nil {
		return fallback, nil
	}
	return nil, errors.Join(ErrUnreachable, ctx.Err(), errors.Join(errs...))
}

// openCall releases conn when the call fails or is canceled.
func (l *Link) openCall(ctx context.Context, conn *forwardConn) (*forwardCall, error) {
	ctx, cancel := context.WithCancel(ctx)
	call := &forwardCall{cancel: sync.OnceFunc(func() {
		cancel()
		l.forwarding.release(conn)
	})}
	timer := time.AfterFunc(nodeTimeout, cancel)
	err := call.handshake(ctx, l, conn.client)
	if !timer.Stop() {
		err = errHandshakeTimeout
	}
	if err != nil {
		call.cancel()
		return nil, err
	}
	return call, nil
}

func (c *forwardCall) handshake(ctx context.Context, l *Link, conn *grpc.ClientConn) (err error) {
	if err := l.introduce(ctx, conn); err != nil {
		return err
	}
	hello, err := l.hello(ctx)
	if err != nil {
		return err
	}
	if c.stream, err = pb.NewReplicationClient(conn).Forward(ctx); err != nil {
		return err
	}
	_ = c.stream.Send(&pb.ForwardRequest{Hello: hello}) // Recv reports why it failed
	reply, err := c.stream.Recv()
	if err != nil {
		return err
	}
	peer, err := l.check(reply.GetHello())
	if err != nil {
		return err
	}
	c.ready = reply.GetReady()
	return l.acceptDialed(ctx, peer)
}

func (c *forwardCall) roundTrip(r *Request) (*Response, error) {
	// If a Send fails, Recv returns the cause or an early response.
	_ = c.stream.Send(&pb.ForwardRequest{Body: r.Body, Head: &pb.RequestHead{
		Method: r.Method, Uri: []byte(r.URI), Host: []byte(r.Host), Header: headerFields(r.Header),
		ContentLength: r.ContentLength, MoreBody: r.Rest != nil, ClientAddress: r.ClientAddress, ClientTls: r.ClientTLS, Route: r.Route,
	}})
	reply, err := c.stream.Recv()
	if reply.GetSendBody() && r.Rest != nil {
		if err := c.sendBody(r.Rest); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrRequestBody, err)
		}
		reply, err = c.stream.Recv()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInterrupted, err)
	}
	code := int(reply.GetHead().GetStatus())
	if code < 200 || code > 599 {
		return nil, fmt.Errorf("%w: invalid response status %d", ErrInterrupted, code)
	}
	body := &chunkReader{chunk: reply.GetBody(), next: func() ([]byte, error) {
		m, err := c.stream.Recv()
		return m.GetBody(), err
	}}
	return &Response{Status: code, Header: parseHeader(reply.GetHead().GetHeader()), Body: responseBody{body, c.cancel}}, nil
}

// sendBody returns only errors of body.
func (c *forwardCall) sendBody(body io.Reader) error {
	for {
		// gRPC does not allow a message to be changed after Send.
		chunk, err := io.ReadAll(io.LimitReader(body, forwardChunk))
		if err != nil {
			return err
		}
		if c.stream.Send(&pb.ForwardRequest{Body: chunk}) != nil || len(chunk) < forwardChunk {
			_ = c.stream.CloseSend() // never fails
			return nil
		}
	}
}

type responseBody struct {
	io.Reader
	cancel context.CancelFunc
}

func (b responseBody) Close() error {
	b.cancel()
	return nil
}

// chunkReader reads a body that arrives in messages.
type chunkReader struct {
	chunk []byte
	next  func() ([]byte, error)
	err   error
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.chunk) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.chunk, r.err = r.next()
	}
	n := copy(p, r.chunk)
	r.chunk = r.chunk[n:]
	return n, nil
}

func headerFields(header map[string][]string) (fields []*pb.HeaderField) {
	for name, values := range header {
		for _, value := range values {
			fields = append(fields, &pb.HeaderField{Name: name, Value: []byte(value)})
		}
	}
	return fields
}

func parseHeader(fields []*pb.HeaderField) map[string][]string {
	header := make(map[string][]string, len(fields))
	for _, f := range fields {
		header[f.GetName()] = append(header[f.GetName()], string(f.GetValue()))
	}
	return header
}
