package tunnel

import (
	"context"
	"fmt"
	"net"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	pb "github.com/roundtabledb/roundtable/proto/union"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
)

// Server accepts and forwards tunnels. It implements the Union service except for Join.
type Server struct {
	pb.UnimplementedUnionServer
	Pool *Pool
	// Endpoint returns that of a cluster's embedded node, or nil, and whether the node has joined.
	Endpoint func(strongCluster string) (e *Endpoint, joined bool)
}

// Authorize rejects callers whose certificate names a region outside the cluster.
func Authorize(ctx context.Context, self string, regions []string) error {
	if who := certs.Of(ctx).Region; who != "" && who != self && !slices.Contains(regions, who) {
		return status.Errorf(codes.PermissionDenied, "region %q is not part of the multi-region cluster", who)
	}
	return nil
}

// checkRoute validates a route into this region, and returns the target node and the local endpoint, if any.
func (s Server) checkRoute(ctx context.Context, way *pb.Way) (Address, *Endpoint, error) {
	local, joined := s.Endpoint(way.GetUnion())
	s.Pool.resolveSeed(way, joined)
	to, err := ParseAddress(way.GetTo())
	if err != nil {
		return Address{}, nil, status.Error(codes.InvalidArgument, err.Error())
	}
	strongCluster, ok := s.Pool.options.Regional.Catalog().State().Unions[way.Union]
	if !ok || to.Region != s.Pool.options.Region {
		return Address{}, nil, status.Errorf(codes.FailedPrecondition, "region %s has no node %s in multi-region cluster %q", s.Pool.options.Region, way.To, way.Union)
	}
	if from, _ := ParseAddress(way.From); generation.Recovered(strongCluster) && from.Region != to.Region {
		return Address{}, nil, status.Errorf(codes.FailedPrecondition, "region %s has recovered cluster %s without the other regions", to.Region, way.Union)
	}
	return to, local, Authorize(ctx, s.Pool.options.Region, strongCluster.Regions)
}

// Connect accepts a tunnel to this node, or forwards it.
func (s Server) Connect(in pb.Union_ConnectServer) error {
	first, err := in.Recv()
	if err != nil {
		return err
	}
	to, n, err := s.checkRoute(in.Context(), first.Way)
	if err != nil {
		return err
	}
	if to.Node != s.Pool.options.Regional.ID() {
		return s.forward(in, first.Way)
	}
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
	if !s.Pool.run(func() { copyFromStream(in, far) }) {
		_ = far.Close()
		return status.Error(codes.Unavailable, "closed")
	}
	copyToStream(in, far)
	_ = far.Close()
	return nil
}

// forward relays a tunnel to another node of this region.
func (s Server) forward(in pb.Union_ConnectServer, way *pb.Way) error {
	out, cancel, err := s.Pool.openTunnel(in.Context(), way)
	if err != nil {
		return status.Error(codes.Unavailable, fmt.Sprintf("forward a connection to %s: %v", way.To, err))
	}
	defer cancel()
	if err := in.Send(new(pb.Piece)); err != nil {
		return err
	}
	if !s.Pool.run(func() {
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
func (s Server) Tell(ctx context.Context, p *pb.Packet) (*pb.Told, error) {
	to, n, err := s.checkRoute(ctx, p.Way)
	if err != nil {
		return nil, err
	}
	if to.Node != s.Pool.options.Regional.ID() {
		client, err := s.Pool.Client(to)
		if err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
		return client.Tell(ctx, p)
	}
	if n != nil {
		n.gossip.Receive(p.Way.From, p.Data)
	}
	return new(pb.Told), nil
}
