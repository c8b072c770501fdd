package link

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
)

// ExchangeIAM sends a message to the other region's identity store, and returns its response.
func (l *Link) ExchangeIAM(ctx context.Context, body []byte) ([]byte, error) {
	s, err := l.session()
	if err != nil {
		return nil, err
	}
	reply, err := pb.NewIAMClient(s.conn).Exchange(ctx, &pb.IAMMessage{Hello: s.self, Body: body})
	if err != nil {
		return nil, storage.Errorf(storage.Unavailable, "region %s: %s", s.peer.Region, status.Convert(err).Message())
	}
	if _, err := l.check(reply.GetHello()); err != nil {
		return nil, err
	}
	return reply.GetBody(), nil
}

// RegisterIAM offers the other end of Link.ExchangeIAM on a gRPC server.
func (s *Server) RegisterIAM(r grpc.ServiceRegistrar, serve func(ctx context.Context, from string, body []byte) ([]byte, error)) {
	pb.RegisterIAMServer(r, iamService{server: s, serve: serve})
}

type iamService struct {
	pb.UnimplementedIAMServer
	server *Server
	serve  func(ctx context.Context, from string, body []byte) ([]byte, error)
}

func (s iamService) Exchange(ctx context.Context, m *pb.IAMMessage) (*pb.IAMMessage, error) {
	peer, err := s.server.admit(ctx, m.GetHello())
	if err != nil {
		return nil, err
	}
	body, err := s.serve(ctx, peer.Region, m.GetBody())
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.IAMMessage{Hello: s.server.hello(ctx, peer.Region), Body: body}, nil
}
