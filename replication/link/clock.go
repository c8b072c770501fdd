package link

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
)

// Time asks the other region for its time.
func (l *Link) Time(ctx context.Context) (clock.Reading, error) {
	s, err := l.session()
	if err != nil {
		return clock.Reading{}, err
	}
	reply, err := pb.NewClockClient(s.conn).Time(ctx, &pb.TimeRequest{Hello: s.self})
	if err != nil {
		return clock.Reading{}, &storage.Error{Kind: storage.Unavailable, Op: "link.Time", Err: err}
	}
	if _, err := l.check(reply.GetHello()); err != nil {
		return clock.Reading{}, err
	}
	r := clock.Reading{Wall: time.UnixMicro(reply.GetWallMicros()), Disputed: reply.GetDisputed()}
	if reply.RegionMicros != nil {
		r.Time = time.UnixMicro(reply.GetRegionMicros())
	}
	return r, nil
}

// RegisterClock offers the other end of Link.Time on a gRPC server.
func (s *Server) RegisterClock(r grpc.ServiceRegistrar, read func() clock.Reading) {
	pb.RegisterClockServer(r, clockService{server: s, read: read})
}

type clockService struct {
	pb.UnimplementedClockServer
	server *Server
	read   func() clock.Reading
}

func (c clockService) Time(ctx context.Context, req *pb.TimeRequest) (*pb.TimeReply, error) {
	peer, err := c.server.admit(ctx, req.GetHello())
	if err != nil {
		return nil, err
	}
	r := c.read()
	reply := &pb.TimeReply{Hello: c.server.hello(ctx, peer.Region), WallMicros: r.Wall.UnixMicro(), Disputed: r.Disputed}
	if !r.Time.IsZero() {
		reply.RegionMicros = new(r.Time.UnixMicro())
	}
	return reply, nil
}
