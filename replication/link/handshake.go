package link

import (
	"context"
	"maps"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster/certs"
	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
)

// This file is the server's half of the handshake, which every call repeats.

// meetTimeout bounds the wait for this side to know its own region, and to record the other.
const meetTimeout = time.Second

// identify checks that a handshake comes from a node of a linked region.
func (s *Server) identify(ctx context.Context, h *pb.Hello) (Identity, error) {
	peer, err := s.authenticate(ctx, h)
	if err == nil {
		_, err = s.meet(ctx, peer)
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
	ctx, cancel := context.WithTimeout(ctx, meetTimeout)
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

// meet accepts a process as a node of its region, and reports whether that was confirmed.
func (s *Server) meet(ctx context.Context, peer Identity) (confirmed bool, err error) {
	if err := s.checkLinked(ctx, peer); err != nil {
		return false, err
	}
	if s.options.Members != nil {
		confirmed, err = s.verify(ctx, peer)
	} else if err = s.register(ctx, peer); storage.KindOf(err) == storage.Validation {
		s.options.Logger.Warn("link: refused a connection from another region", "remote_region", peer.Region, "peer_node", peer.Node, "error", err)
	}
	switch {
	case err == nil:
		return confirmed, nil
	case storage.KindOf(err) == storage.Validation:
		return false, status.Error(codes.FailedPrecondition, err.Error())
	}
	return false, unavailable(err)
}

func (s *Server) register(ctx context.Context, peer Identity) error {
	ctx, cancel := context.WithTimeout(ctx, meetTimeout)
	defer cancel()
	return s.options.Registry.Meet(ctx, peer)
}

func (s *Server) verify(ctx context.Context, peer Identity) (confirmed bool, err error) {
	l, c := s.options.Link(peer.Region), claimOf(peer)
	if l == nil {
		return false, storage.Errorf(storage.Unavailable, "region %s was just unlinked", peer.Region)
	}
	r := l.verify(ctx, c)
	if r.err == nil {
		s.noteCaller(peer)
		r.err = s.register(ctx, peer)
	}
	l.noteClaim(c, callerHost(ctx), r.err)
	if storage.KindOf(r.err) == storage.Validation {
		l.disconnect(c, r.err)
		s.endStreams(func(other Identity) bool { return other.Region == peer.Region && claimOf(other) == c })
	}
	return r.confirmed, r.err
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

func (s *Server) noteCaller(peer Identity) {
	if peer.Process == "" {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.calledBy[peer.Region] = true
	}
}

// Member describes this process to the other nodes of its region.
func (s *Server) Member() Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Member{Process: s.options.Self.Process, CalledBy: slices.Sorted(maps.Keys(s.mu.calledBy))}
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
