package link

import (
	"context"
	"errors"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// ErrOlder means that the remote region is below command.VersionMissedDeletions.
var ErrOlder = errors.New("the region's cluster version is too low to tell the history of keys: upgrade it")

// History is what a replica knows of the past of some keys.
type History struct {
	// Complete has, for each key, a time through which the replica has received the writes of all regions, or 0.
	Complete []hlc.Timestamp
	// Oldest has, for each key, the time of the oldest write that the replica may still reflect, or 0 if it has nothing.
	Oldest []hlc.Timestamp
}

// History asks about the keys of some states, which must be at least one. It returns ErrOlder if the region cannot tell.
func (l *Link) History(ctx context.Context, keys *Shipment) (History, error) {
	s, err := l.session()
	if err != nil {
		return History{}, err
	}
	reply, err := s.client.Lack(ctx, &pb.LackRequest{Hello: s.self, States: l.codec.pack(keys), History: true})
	if err != nil {
		return History{}, &storage.Error{Kind: storage.Unavailable, Op: "link.History", Err: err}
	}
	if _, err := s.check(reply.GetHello()); err != nil {
		return History{}, err
	}
	if n := len(reply.GetOldest()); n == 0 {
		return History{}, ErrOlder
	} else if n != keys.Count || n != len(reply.GetComplete()) {
		return History{}, storage.Errorf(storage.Corrupt, "region %s has answered for %d of %d keys", l.options.Remote, n, keys.Count)
	}
	var h History
	for i, t := range reply.GetOldest() {
		h.Oldest, h.Complete = append(h.Oldest, hlc.Timestamp(t)), append(h.Complete, hlc.Timestamp(reply.GetComplete()[i]))
	}
	return h, nil
}

// history serves Link.History.
func (s *Server) history(ctx context.Context, from string, keys *Shipment) (*pb.LackReply, error) {
	h, err := s.options.Handler.History(ctx, from, keys)
	if err != nil {
		return nil, unavailable(err)
	}
	reply := &pb.LackReply{Hello: s.hello(ctx, from)}
	for i, t := range h.Oldest {
		reply.Oldest, reply.Complete = append(reply.Oldest, uint64(t)), append(reply.Complete, uint64(h.Complete[i]))
	}
	return reply, nil
}
