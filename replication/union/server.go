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

// Register registers the gRPC service used by remote regions and by this region's other nodes.
func (u *Unions) Register(s grpc.ServiceRegistrar) { pb.RegisterUnionServer(s, service{unions: u}) }

type service struct {
	pb.UnimplementedUnionServer
	unions *Unions
}

// authorizeRegion rejects callers whose certificate names a region outside the cluster.
func authorizeRegion(ctx context.Context, self string, regions []string) error {
	if who := certs.Of(ctx).Region; who != "" && who != self && !slices.Contains(regions, who) {
		return status.Errorf(codes.PermissionDenied, "region %q is not part of the multi-region cluster", who)
	}
	return nil
}

// checkRoute validates a route into this region, and returns the target node and its cluster.
func (s service) checkRoute(ctx context.Context, way *pb.Way) (nodeAddress, *catalog.Union, error) {
	s.unions.resolveSeed(way)
	to, err := parseNodeAddress(way.GetTo())
	if err != nil {
		return nodeAddress{}, nil, status.Error(codes.InvalidArgument, err.Error())
	}
	union, ok := s.unions.options.Home.Catalog().State().Unions[way.Union]
	if !ok || to.region != s.unions.options.Region {
		return nodeAddress{}, nil, status.Errorf(codes.FailedPrecondition, "region %s has no node %s in multi-region cluster %q", s.unions.options.Region, way.To, way.Union)
	}
	if from, _ := parseNodeAddress(way.From); recovered(union) && from.region != to.region {
		return nodeAddress{}, nil, status.Errorf(codes.FailedPrecondition, "region %s has recovered cluster %s without the other regions", to.region, way.Union)
	}
	return to, union, authorizeRegion(ctx, s.unions.options.Region, union.Regions)
}

// Connect accepts a tunnel to this node, or forwards it.
func (s service) Connect(in pb.Union_ConnectServer) error {
	first, err := in.Recv()
	if err != nil {
		return err
	}
	to, _, err := s.checkRoute(in.Context(), first.Way)
	if err != nil {
		return err
	}
	if to.node != s.unions.options.Home.ID() {
		return s.forward(in, first.Way)
	}
	n := s.unions.running(first.Way.Union)
	if n == nil {
		return status.Errorf(codes.Unavailable, "node %s has not joined multi-region cluster %s yet", to, first.Way.Union)
	}
	if err := in.Send(new(pb.Piece)); err != nil {
		return err
	}
	near, far := net.Pipe()
	accept := n.listener.deliver
	if first.Way.Gossip {
		accept = n.gossip.Accept
	}
	if !accept(tunnelConn{near, address(first.Way.To), address(first.Way.From)}) {
		return status.Error(codes.Unavailable, "closed")
	}
	if !s.unions.run(func() { copyFromStream(in, far) }) {
		_ = far.Close()
		return status.Error(codes.Unavailable, "closed")
	}
	copyToStream(in, far)
	_ = far.Close()
	return nil
}

// forward relays a tunnel to another node of this region.
func (s service) forward(in pb.Union_ConnectServer, way *pb.Way) error {
	out, cancel, err := s.unions.openTunnel(in.Context(), way)
	if err != nil {
		return status.Error(codes.Unavailable, fmt.Sprintf("forward a connection to %s: %v", way.To, err))
	}
	defer cancel()
	if err := in.Send(new(pb.Piece)); err != nil {
		return err
	}
	if !s.unions.run(func() {
		if relay(in, out) != nil {
			cancel()
			return
		}
		_ = out.CloseSend()
	}) {
		return status.Error(codes.Unavailable, "closed")
	}
	return relay(out, in)
}

// Tell delivers or forwards a gossip packet.
func (s service) Tell(ctx context.Context, p *pb.Packet) (*pb.Told, error) {
	to, _, err := s.checkRoute(ctx, p.Way)
	if err != nil {
		return nil, err
	}
	if to.node != s.unions.options.Home.ID() {
		client, err := s.unions.pool.clientFor(to)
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
