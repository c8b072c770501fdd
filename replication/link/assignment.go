package link

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/roundtabledb/roundtable/proto/replication"
)

// ExchangeAssignments sends a message about the global endpoint's clients, and returns the response.
func (l *Link) ExchangeAssignments(ctx context.Context, body []byte) ([]byte, error) {
	return l.exchange(func(s *session) (opaqueMessage, error) {
		return pb.NewAssignmentsClient(s.conn).Exchange(ctx, &pb.AssignmentMessage{Hello: s.self, Body: body})
	})
}

// RegisterAssignments offers the other end of Link.ExchangeAssignments on a gRPC server.
func (s *Server) RegisterAssignments(r grpc.ServiceRegistrar, serve Responder) {
	pb.RegisterAssignmentsServer(r, assignmentService{server: s, serve: serve})
}

type assignmentService struct {
	pb.UnimplementedAssignmentsServer
	server *Server
	serve  Responder
}

func (s assignmentService) Exchange(ctx context.Context, m *pb.AssignmentMessage) (*pb.AssignmentMessage, error) {
	hello, body, err := s.server.respond(ctx, m, s.serve)
	return &pb.AssignmentMessage{Hello: hello, Body: body}, err
}
