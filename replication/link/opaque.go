package link

import (
	"context"

	"google.golang.org/grpc/status"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
)

// opaqueMessage has a body whose format a feature defines.
type opaqueMessage interface {
	GetHello() *pb.Hello
	GetBody() []byte
}

// Responder answers the body of another region's message.
type Responder = func(ctx context.Context, from string, body []byte) ([]byte, error)

// exchange makes a call, and returns the body of the response.
func (l *Link) exchange(call func(*session) (opaqueMessage, error)) ([]byte, error) {
	s, err := l.session()
	if err != nil {
		return nil, err
	}
	reply, err := call(s)
	if err != nil {
		return nil, storage.Errorf(storage.Unavailable, "region %s: %s", s.peer.Region, status.Convert(err).Message())
	}
	if _, err := l.check(reply.GetHello()); err != nil {
		return nil, err
	}
	return reply.GetBody(), nil
}

// respond is the other end of exchange.
func (s *Server) respond(ctx context.Context, m opaqueMessage, serve Responder) (*pb.Hello, []byte, error) {
	peer, err := s.admit(ctx, m.GetHello())
	if err != nil {
		return nil, nil, err
	}
	body, err := serve(ctx, peer.Region, m.GetBody())
	if err != nil {
		return nil, nil, unavailable(err)
	}
	return s.hello(ctx, peer.Region), body, nil
}
