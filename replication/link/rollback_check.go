package link

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
	"github.com/roundtabledb/roundtable/storage"
)

// Recall checks the remote region for a rollback. It counts the states for which the region
// has neither the same nor a newer version. All states are sent as tombstones, even for
// live items.
func (l *Link) Recall(ctx context.Context, states *Shipment) (missing int, err error) {
	reply, err := l.recall(ctx, &pb.RecallRequest{States: l.codec.pack(states)})
	return int(reply.GetMissing()), err
}

// Checkpoint takes a checkpoint of the remote replica that an empty batch names, and verifies the
// previous one, if any.
func (l *Link) Checkpoint(ctx context.Context, replica *Shipment, previous checkpoint.Checkpoint) (checkpoint.Checkpoint, checkpoint.Result, error) {
	reply, err := l.recall(ctx, &pb.RecallRequest{States: l.codec.pack(replica), TakeCheckpoint: true, Checkpoint: []byte(previous)})
	return checkpoint.Checkpoint(reply.GetCheckpoint()), checkpoint.Result(reply.GetResult()), err
}

func (l *Link) recall(ctx context.Context, request *pb.RecallRequest) (*pb.RecallReply, error) {
	s, err := l.session()
	if err != nil {
		return nil, err
	}
	request.Hello = s.self
	reply, err := s.client.Recall(ctx, request)
	if err != nil {
		return nil, storage.Errorf(storage.Unavailable, "the rollback check is pending: %s", status.Convert(err).Message())
	}
	if _, err := s.check(reply.GetHello()); err != nil {
		return nil, err
	}
	return reply, nil
}

// Recall serves Link.Recall and Link.Checkpoint.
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
	if m.GetTakeCheckpoint() {
		next, result, err := s.options.Handler.Checkpoint(ctx, peer.Region, &states, checkpoint.Checkpoint(m.GetCheckpoint()))
		if err != nil {
			return nil, unavailable(err)
		}
		return &pb.RecallReply{Hello: s.hello(ctx, peer.Region), Checkpoint: []byte(next), Result: uint32(result)}, nil
	}
	missing, err := s.options.Handler.Recall(ctx, peer.Region, &states)
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.RecallReply{Hello: s.hello(ctx, peer.Region), Missing: uint32(missing)}, nil
}
