package link

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/roundtabledb/roundtable/proto/replication"
)

// A process introduces itself before it uses a link. That extends the check of claims.go to what cannot
// make it: the tunnels of strong tables.

// Introduce returns nil once the other region has accepted this process. Pause does not affect it.
func (l *Link) Introduce(ctx context.Context) (failure error) {
	if l.introduced() {
		return nil
	}
	for a := range l.queryAll(ctx, func(ctx context.Context, conn *grpc.ClientConn) addressReply {
		return addressReply{err: l.introduce(ctx, conn)}
	}) {
		if a.err == nil {
			return nil
		}
		failure = errors.Join(failure, a.err)
	}
	return failure
}

// Rejected reports whether the other region has refused this process since it last accepted it.
func (l *Link) Rejected() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.rejected
}

// Foreign reports whether the last handshake at an address was refused by either side, and no other works.
func (l *Link) Foreign(address string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.foreign[address] && !slices.ContainsFunc(l.mu.sessions, func(s *session) bool { return s.address == address })
}

func (l *Link) introduced() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.options.Members == nil || l.mu.introduced && !l.mu.rejected
}

// hello returns this side's half of a handshake.
func (l *Link) hello(ctx context.Context) (h *pb.Hello, err error) {
	h = helloMessage(l.options.Self)
	h.RegionId, err = l.options.Registry.ID(ctx)
	h.KnowsId = l.options.Registry.Known(l.options.Remote)
	return h, err
}

func (l *Link) introduce(ctx context.Context, conn *grpc.ClientConn) error {
	if l.introduced() {
		return nil
	}
	hello, err := l.hello(ctx)
	if err != nil {
		return err
	}
	reply, err := pb.NewIdentityClient(conn).Introduce(ctx, &pb.IntroduceRequest{Hello: hello})
	if err == nil {
		_, err = l.check(reply.GetHello())
	}
	if err != nil {
		return err
	}
	if !reply.GetConfirmed() {
		return status.Errorf(codes.Unavailable, "%[1]s has not confirmed this process, so its addresses for %[2]s may lead to another cluster",
			l.options.Remote, l.options.Self.Region)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.foreign, strings.TrimPrefix(conn.Target(), "passthrough:///"))
	l.mu.introduced, l.mu.rejected = true, false
	return nil
}

func (v identityService) Introduce(ctx context.Context, req *pb.IntroduceRequest) (*pb.IntroduceReply, error) {
	s := v.server
	peer, err := s.authenticate(ctx, req.GetHello())
	if err != nil {
		return nil, err
	}
	if err := s.acceptPeer(ctx, peer); err != nil {
		return nil, err
	}
	return &pb.IntroduceReply{Hello: s.hello(ctx, peer.Region), Confirmed: true}, nil
}
