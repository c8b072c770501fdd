package link

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/roundtabledb/roundtable/proto/replication"
)

// ExchangeIAM sends a message to the other region's identity store, and returns its response.
func (l *Link) ExchangeIAM(ctx context.Context, body []byte) ([]byte, error) {
	return l.exchange(func(s *session) (opaqueMessage, error) {
		return pb.NewIAMClient(s.conn).Exchange(ctx, &pb.IAMMessage{Hello: s.self, Body: body})
	})
}

// RegisterIAM offers the other end of Link.ExchangeIAM on a gRPC server.
func (s *Server) RegisterIAM(r grpc.ServiceRegistrar, serve Responder) {
	pb.RegisterIAMServer(r, iamService{server: s, serve: serve})
}

type iamService struct {
	pb.UnimplementedIAMServer
	server *Server
	serve  Responder
}

func (s iamService) Exchange(ctx context.Context, m *pb.IAMMessage) (*pb.IAMMessage, error) {
	hello, body, err := s.server.respond(ctx, m, s.serve)
	return &pb.IAMMessage{Hello: hello, Body: body}, err
}
