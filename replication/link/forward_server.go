package link

import (
	"bytes"
	"context"
	"net/netip"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	pb "github.com/roundtabledb/roundtable/proto/replication"
)

// RequestHandler serves the client requests that other regions forward.
type RequestHandler interface {
	// Admit reserves a slot for one request, or refuses it.
	Admit() (Admission, error)
	// Serve responds to an admitted request. An error aborts the response.
	Serve(ctx context.Context, r *Request, w *ResponseWriter) error
}

// Admission is a slot for one forwarded request.
type Admission struct {
	// Ready is false if the sender should prefer another node.
	Ready bool
	// Abort is closed when the request must end at once.
	Abort <-chan struct{}
	// Release is called once, when the request has ended.
	Release func()
}

// ServeRequests sets the handler of forwarded requests. They are refused until then.
func (s *Server) ServeRequests(h RequestHandler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.requests = h
}

type forwardStream = grpc.BidiStreamingServer[pb.ForwardRequest, pb.ForwardReply]

// Forward serves Link.Forward.
func (v service) Forward(stream forwardStream) error {
	s, ctx := v.server, stream.Context()
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	from, err := s.identify(ctx, first.GetHello())
	if err != nil {
		return err
	}
	s.mu.Lock()
	handler := s.mu.requests
	s.mu.Unlock()
	if handler == nil {
		return status.Error(codes.Unavailable, "the node is starting")
	}
	admission, err := handler.Admit()
	if err != nil {
		return unavailable(err)
	}
	// Only returning from here interrupts Recv and Send, so the request has its own goroutine.
	// The handler owns it through Release.
	handshake := &pb.ForwardReply{Hello: s.hello(ctx, from.Region), Ready: admission.Ready}
	served := make(chan error, 1)
	go func() {
		defer admission.Release()
		served <- serveForwarded(stream, handshake, handler)
	}()
	select {
	case err := <-served:
		return err
	case <-admission.Abort:
		return status.Error(codes.Unavailable, "the node is shutting down")
	}
}

func serveForwarded(stream forwardStream, handshake *pb.ForwardReply, handler RequestHandler) error {
	if err := stream.Send(handshake); err != nil {
		return err
	}
	m, err := stream.Recv()
	if err != nil {
		return err
	}
	head := m.GetHead()
	if head == nil {
		return status.Error(codes.InvalidArgument, "missing request head")
	}
	r := &Request{
		Method: head.GetMethod(), URI: string(head.GetUri()), Host: string(head.GetHost()), Header: parseHeader(head.GetHeader()),
		ContentLength: head.GetContentLength(), Body: m.GetBody(), Route: head.GetRoute(),
		ClientAddress: clientAddress(stream.Context(), head.GetClientAddress()), ClientTLS: head.GetClientTls(),
	}
	if head.GetMoreBody() {
		requested := false
		r.Rest = &chunkReader{next: func() ([]byte, error) {
			if !requested {
				requested = true
				_ = stream.Send(&pb.ForwardReply{SendBody: true}) // Recv fails, too
			}
			m, err := stream.Recv()
			return m.GetBody(), err
		}}
	}
	w := &ResponseWriter{stream: stream}
	if err := handler.Serve(stream.Context(), r, w); err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	if w.head != nil {
		return stream.Send(&pb.ForwardReply{Head: w.head})
	}
	return nil
}

// clientAddress replaces a loopback address with that of the forwarding node. Such a client runs
// on that node's machine, and must not pass for one on this machine.
func clientAddress(ctx context.Context, reported string) string {
	if at, err := netip.ParseAddrPort(reported); err != nil || !at.Addr().Unmap().IsLoopback() {
		return reported
	}
	if node, ok := peer.FromContext(ctx); ok && node.Addr != nil {
		return node.Addr.String()
	}
	return ""
}

// ResponseWriter sends the response to a forwarded request.
type ResponseWriter struct {
	stream forwardStream
	// head waits to be sent with the start of the body.
	head *pb.ResponseHead
}

// WriteHead must be called once, before Write.
func (w *ResponseWriter) WriteHead(code int, header map[string][]string) {
	w.head = &pb.ResponseHead{Status: uint32(code), Header: headerFields(header)}
}

// Write sends a part of the body.
func (w *ResponseWriter) Write(p []byte) (n int, err error) {
	for n < len(p) {
		chunk := bytes.Clone(p[n:min(n+forwardChunk, len(p))]) // the caller reuses p
		m := &pb.ForwardReply{Head: w.head, Body: chunk}
		w.head = nil
		if err := w.stream.Send(m); err != nil {
			return n, err
		}
		n += len(chunk)
	}
	return n, nil
}
