package link

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc/codes"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
)

// This file is the server's half of the handshake, which every call repeats.

// acceptTimeout bounds the wait for this side to know its own region, and to record the other.
const acceptTimeout = time.Second

// identify checks that a handshake comes from a node of a linked region.
func (s *Server) identify(ctx context.Context, h *pb.Hello) (Identity, error) {
	peer, err := s.authenticate(ctx, h)
	if err == nil {
		err = s.acceptPeer(ctx, peer)
	}
	return peer, err
}

// authenticate checks a handshake's deployment name and certificate.
func (s *Server) authenticate(ctx context.Context, h *pb.Hello) (Identity, error) {
	peer, err := parseHello(h, s.options.Self)
	if err != nil {
		s.options.Logger.Warn("link: refused a connection from another region", "remote_region", h.GetRegion(), "peer_node", h.GetNode(), "error", err)
		return Identity{}, status.Error(codes.FailedPrecondition, err.Error())
	}
	if certified := certs.Of(ctx).Region; certified != "" && certified != peer.Region {
		s.options.Logger.Warn("link: refused a region that presented another region's certificate", "remote_region", peer.Region, "peer_node", peer.Node, "certificate", certified)
		return Identity{}, status.Errorf(codes.PermissionDenied, "the certificate is that of %q, not of %q", certified, peer.Region)
	}
	return peer, nil
}

// checkLinked refuses a region that is not linked. That is known only once this node has its catalog.
func (s *Server) checkLinked(ctx context.Context, peer Identity) error {
	ctx, cancel := context.WithTimeout(ctx, acceptTimeout)
	defer cancel()
	if _, err := s.options.Registry.ID(ctx); err != nil {
		return unavailable(err)
	}
	if peer.Region == s.options.Self.Region {
		return status.Errorf(codes.PermissionDenied, "the address is that of node %s of region %s itself", s.options.Self.Node, peer.Region)
	}
	if !s.options.Known(peer.Region) {
		s.warnOfRefusal("link: refused a region that is not linked", "remote_region", peer.Region, "peer_node", peer.Node)
		return status.Errorf(codes.PermissionDenied, "region %q is not known here: link it in region %s", peer.Region, s.options.Self.Region)
	}
	return nil
}

// acceptPeer accepts a process as a node of its region.
func (s *Server) acceptPeer(ctx context.Context, peer Identity) (err error) {
	if err := s.checkLinked(ctx, peer); err != nil {
		return err
	}
	if s.options.Members != nil {
		err = s.verify(ctx, peer)
	} else if err = s.register(ctx, peer); storage.KindOf(err) == storage.Validation {
		s.options.Logger.Warn("link: refused a connection from another region", "remote_region", peer.Region, "peer_node", peer.Node, "error", err)
	}
	switch {
	case err == nil:
		return nil
	case storage.KindOf(err) == storage.Validation:
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	return unavailable(err)
}

func (s *Server) register(ctx context.Context, peer Identity) error {
	ctx, cancel := context.WithTimeout(ctx, acceptTimeout)
	defer cancel()
	return s.options.Registry.Meet(ctx, peer)
}

func (s *Server) verify(ctx context.Context, peer Identity) error {
	l, c := s.options.Link(peer.Region), claimOf(peer)
	if l == nil {
		return storage.Errorf(storage.Unavailable, "region %s was just unlinked", peer.Region)
	}
	if peer.Process == "" && !l.Current() { // a release before 1.0.0; beside an upgraded region, it is checked like any copy
		return s.errRefusing(peer.Region, l.recordVersion(0))
	}
	r := l.verify(ctx, c)
	if r.err == nil {
		r.err = s.register(ctx, peer)
	}
	l.noteClaim(c, callerHost(ctx), r.err)
	if storage.KindOf(r.err) == storage.Validation {
		l.disconnect(c, r.err)
		s.endStreams(func(other Identity) bool { return other.Region == peer.Region && claimOf(other) == c })
	}
	return r.err
}

func callerHost(ctx context.Context) string {
	p, ok := grpcpeer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return ""
	}
	if host, _, err := net.SplitHostPort(p.Addr.String()); err == nil {
		return host
	}
	return p.Addr.String()
}

// Disconnect ends the streams of a region, whose nodes then repeat the handshake.
func (s *Server) Disconnect(region string) {
	s.endStreams(func(peer Identity) bool { return peer.Region == region })
}

func (s *Server) endStreams(of func(Identity) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for in := range s.mu.streams {
		if of(in.peer) {
			in.stop()
		}
	}
}
