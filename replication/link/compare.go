package link

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/version"
)

// Comparison asks a region for a part of what a table is like there.
type Comparison struct {
	// Table is the id of the global table. CallerJoined and CalleeJoined are the versions
	// with which the two regions are members, as the caller knows it.
	Table                      string
	CallerJoined, CalleeJoined version.Version
	// Until is the time of the newest versions that count.
	Until version.Timestamp
	// From is the Next of an earlier part, nil for the start.
	From []byte
	// Wanted is buckets in which the regions differ. The region looks for what the caller
	// lacks of them, and ships it. None asks for sums.
	Wanted machine.Buckets
}

// Compared is such a part.
type Compared struct {
	// Items is how many were looked at.
	Items int
	// Sums are in the encoding of replication.proto.
	Sums []byte
	// Repaired is how many states the caller lacked, and has now.
	Repaired int
	// Next is where to go on, nil at the end.
	Next []byte
}

// ErrOlder says that the other region runs a version from before comparisons.
var ErrOlder = errors.New("the region runs an older version without anti-entropy repair: upgrade it")

// Compare asks the other region for a part of a comparison.
func (l *Link) Compare(ctx context.Context, c Comparison) (Compared, error) {
	s, err := l.session()
	if err != nil {
		return Compared{}, err
	}
	reply, err := s.client.Compare(ctx, &pb.CompareRequest{
		Hello: s.self, Table: c.Table, CallerJoined: c.CallerJoined.Append(nil), CalleeJoined: c.CalleeJoined.Append(nil),
		Until: uint64(c.Until), From: c.From, Wanted: c.Wanted,
	})
	switch {
	case status.Code(err) == codes.Unimplemented:
		return Compared{}, ErrOlder
	case err != nil:
		return Compared{}, &storage.Error{Kind: storage.Unavailable, Op: "link.Compare", Err: err}
	}
	if _, err := s.check(reply.GetHello()); err != nil {
		return Compared{}, err
	}
	return Compared{Items: int(reply.GetItems()), Sums: reply.GetSums(), Repaired: int(reply.GetRepaired()), Next: reply.GetNext()}, nil
}

// Compare serves Link.Compare.
func (v service) Compare(ctx context.Context, m *pb.CompareRequest) (*pb.CompareReply, error) {
	s := v.server
	peer, err := s.admit(ctx, m.GetHello())
	if err != nil {
		return nil, err
	}
	c := Comparison{Table: m.GetTable(), Until: version.Timestamp(m.GetUntil()), From: m.GetFrom(), Wanted: m.GetWanted()}
	if c.CallerJoined, _, err = version.Decode(m.GetCallerJoined()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if c.CalleeJoined, _, err = version.Decode(m.GetCalleeJoined()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	part, err := s.options.Handler.Compare(ctx, peer.Region, c)
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.CompareReply{
		Hello: s.hello(ctx, peer.Region), Items: uint64(part.Items), Sums: part.Sums, Repaired: uint64(part.Repaired), Next: part.Next,
	}, nil
}

// Lack asks which of some states the other region lacks, by their numbers. It has something
// older in place of them, or nothing. States have their key attributes in place of their
// items; a deletion is lacked only where there is an item.
func (l *Link) Lack(ctx context.Context, states *Shipment) ([]int, error) {
	s, err := l.session()
	if err != nil {
		return nil, err
	}
	reply, err := s.client.Lack(ctx, &pb.LackRequest{Hello: s.self, States: l.codec.pack(states)})
	if err != nil {
		return nil, &storage.Error{Kind: storage.Unavailable, Op: "link.Lack", Err: err}
	}
	if _, err := s.check(reply.GetHello()); err != nil {
		return nil, err
	}
	var lacking []int
	for _, n := range reply.GetLacking() {
		if int(n) >= states.Count {
			return nil, storage.Errorf(storage.Corrupt, "region %s lacks state %d of %d", l.options.Remote, n, states.Count)
		}
		lacking = append(lacking, int(n))
	}
	return lacking, nil
}

// Lack serves Link.Lack.
func (v service) Lack(ctx context.Context, m *pb.LackRequest) (*pb.LackReply, error) {
	s := v.server
	peer, err := s.admit(ctx, m.GetHello())
	if err != nil {
		return nil, err
	}
	states, err := s.codec.unpack(m.GetStates())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	lacking, err := s.options.Handler.Lack(ctx, peer.Region, &states)
	if err != nil {
		return nil, unavailable(err)
	}
	reply := &pb.LackReply{Hello: s.hello(ctx, peer.Region)}
	for _, n := range lacking {
		reply.Lacking = append(reply.Lacking, uint32(n))
	}
	return reply, nil
}
