package link

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
)

// Recall checks the remote region for a rollback. It counts the states for which the region
// has neither the same nor a newer version. All states are sent as tombstones, even for
// live items. It returns 0 if the region's release lacks this call.
func (l *Link) Recall(ctx context.Context, states *Shipment) (missing int, err error) {
	s, err := l.session()
	if err != nil {
		return 0, err
	}
	reply, err := s.client.Recall(ctx, &pb.RecallRequest{Hello: s.self, States: l.codec.pack(states)})
	switch {
	case status.Code(err) == codes.Unimplemented:
		return 0, nil
	case err != nil:
		return 0, &storage.Error{Kind: storage.Unavailable, Op: "link.Recall", Err: err}
	}
	if _, err := s.check(reply.GetHello()); err != nil {
		return 0, err
	}
	return int(reply.GetMissing()), nil
}

// Recall serves Link.Recall.
func (v service) Recall(ctx context.Context, m *pb.RecallRequest) (*pb.RecallReply, error) {
	s := v.server
	peer, err := s.admit(ctx, m.GetHello())
	if err != nil {
		return nil, err
	}
	states, err := s.codec.unpack(m.GetStates())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	missing, err := s.options.Handler.Recall(ctx, peer.Region, &states)
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.RecallReply{Hello: s.hello(ctx, peer.Region), Missing: uint32(missing)}, nil
}
