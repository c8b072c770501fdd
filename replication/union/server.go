package union

import (
	"context"
	"fmt"
	"net"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/certs"
	pb "github.com/roundtabledb/roundtable/proto/union"
)

// Register offers the service for other regions, and for the other nodes of this one, on a gRPC
// server.
func (u *Unions) Register(s grpc.ServiceRegistrar) { pb.RegisterUnionServer(s, service{unions: u}) }

type service struct {
	pb.UnimplementedUnionServer
	unions *Unions
}

// certified refuses regions that have nothing to do with a union.
func certified(ctx context.Context, self string, regions []string) error {
	if who := certs.Of(ctx).Region; who != "" && who != self && !slices.Contains(regions, who) {
		return status.Errorf(codes.PermissionDenied, "region %q is not part of the multi-region cluster", who)
	}
	return nil
}

// enter checks a way to a node of this region, and says which.
func (s service) enter(ctx context.Context, way *pb.Way) (place, *catalog.Union, error) {
	s.unions.resolveSeed(way)
	to, err := placeOf(way.GetTo())
	if err != nil {
		return place{}, nil, status.Error(codes.InvalidArgument, err.Error())
	}
	union, ok := s.unions.options.Home.Catalog().State().Unions[way.Union]
	if !ok || to.region != s.unions.options.Region {
		return place{}, nil, status.Errorf(codes.FailedPrecondition, "region %s has no node %s in multi-region cluster %q", s.unions.options.Region, way.To, way.Union)
	}
	if from, _ := placeOf(way.From); recovered(union) && from.region != to.region {
		return place{}, nil, status.Errorf(codes.FailedPrecondition, "region %s has recovered cluster %s without the other regions", to.region, way.Union)
	}
	return to, union, certified(ctx, s.unions.options.Region, union.Regions)
}

// Connect serves connections to this node, and passes others on.
func (s service) Connect(in pb.Union_ConnectServer) error {
	first, err := in.Recv()
	if err != nil {
		return err
	}
	to, _, err := s.enter(in.Context(), first.Way)
	if err != nil {
		return err
	}
	if to.node != s.unions.options.Home.ID() {
		return s.pass(in, first.Way)
	}
	n := s.unions.running(first.Way.Union)
	if n == nil {
		return status.Errorf(codes.Unavailable, "node %s has not joined multi-region cluster %s yet", to, first.Way.Union)
	}
	if err := in.Send(new(pb.Piece)); err != nil {
		return err
	}
	near, far := net.Pipe()
	accept := n.door.enter
	if first.Way.Gossip {
		accept = n.gossip.Accept
	}
	if !accept(conn{near, address(first.Way.To), address(first.Way.From)}) {
		return status.Error(codes.Unavailable, "closed")
	}
	if !s.unions.run(func() { take(in, far) }) {
		_ = far.Close()
		return status.Error(codes.Unavailable, "closed")
	}
	give(in, far)
	_ = far.Close()
	return nil
}

// pass hands a connection on to another node of this region.
func (s service) pass(in pb.Union_ConnectServer, way *pb.Way) error {
	out, cancel, err := s.unions.open(in.Context(), way)
	if err != nil {
		return status.Error(codes.Unavailable, fmt.Sprintf("forward a connection to %s: %v", way.To, err))
	}
	defer cancel()
	if err := in.Send(new(pb.Piece)); err != nil {
		return err
	}
	if !s.unions.run(func() {
		if pass(in, out) != nil {
			cancel()
			return
		}
		_ = out.CloseSend()
	}) {
		return status.Error(codes.Unavailable, "closed")
	}
	return pass(out, in)
}

// Tell serves a packet of gossip.
func (s service) Tell(ctx context.Context, p *pb.Packet) (*pb.Told, error) {
	to, _, err := s.enter(ctx, p.Way)
	if err != nil {
		return nil, err
	}
	if to.node != s.unions.options.Home.ID() {
		client, err := s.unions.roads.to(to)
		if err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
		return client.Tell(ctx, p)
	}
	if n := s.unions.running(p.Way.Union); n != nil {
		n.gossip.Receive(p.Way.From, p.Data)
	}
	return new(pb.Told), nil
}
