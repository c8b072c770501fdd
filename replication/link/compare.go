package link

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Comparison requests one page of an anti-entropy comparison.
type Comparison struct {
	// Table is the global table ID. CallerJoined and CalleeJoined are the membership versions
	// of the two regions, as known to the caller.
	Table                      string
	CallerJoined, CalleeJoined hlc.Version
	// Until excludes item versions newer than this time.
	Until hlc.Timestamp
	// From is the Next of the previous page, or nil to start.
	From []byte
	// Wanted lists the buckets that differ. The callee sends the states in them that the
	// caller lacks. If it is empty, the callee returns checksums.
	Wanted machine.Buckets
	// Range, if set, limits the request. See Compared.Ranged.
	Range *CompareRange
}

// Compared is the reply to a Comparison.
type Compared struct {
	// Items counts the items examined.
	Items int
	// Sums holds the bucket checksums, encoded as described in replication.proto.
	Sums []byte
	// Repaired counts the item states restored at the caller.
	Repaired int
	// Next is the cursor of the next page, nil at the end.
	Next []byte
	// Ranged says that the callee has kept to Comparison.Range. One with another hash seed cannot.
	Ranged bool
	// Differing lists the indexes of CompareRange.Sums that do not match. Sums then has only their
	// buckets. Neither applies if Next is set.
	Differing []uint32
}

// Compare requests one page of a comparison from the remote region.
func (l *Link) Compare(ctx context.Context, c Comparison) (Compared, error) {
	s, err := l.session()
	if err != nil {
		return Compared{}, err
	}
	request := &pb.CompareRequest{
		Hello: s.self, Table: c.Table, CallerJoined: c.CallerJoined.Append(nil), CalleeJoined: c.CalleeJoined.Append(nil),
		Until: uint64(c.Until), From: c.From, Wanted: c.Wanted,
	}
	if c.Range != nil {
		request.Range, request.Wanted = encodeRange(c.Range, c.Wanted), nil
	}
	reply, err := s.client.Compare(ctx, request)
	if err != nil {
		return Compared{}, &storage.Error{Kind: storage.Unavailable, Op: "link.Compare", Err: err}
	}
	if _, err := s.check(reply.GetHello()); err != nil {
		return Compared{}, err
	}
	return Compared{
		Items: int(reply.GetItems()), Sums: reply.GetSums(), Repaired: int(reply.GetRepaired()), Next: reply.GetNext(),
		Ranged: reply.GetRanged(), Differing: reply.GetDiffering(),
	}, nil
}

// Compare serves Link.Compare.
func (v service) Compare(ctx context.Context, m *pb.CompareRequest) (*pb.CompareReply, error) {
	s := v.server
	peer, err := s.admit(ctx, m.GetHello())
	if err != nil {
		return nil, err
	}
	c := Comparison{Table: m.GetTable(), Until: hlc.Timestamp(m.GetUntil()), From: m.GetFrom(), Wanted: m.GetWanted()}
	if c.CallerJoined, _, err = hlc.Decode(m.GetCallerJoined()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if c.CalleeJoined, _, err = hlc.Decode(m.GetCalleeJoined()); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if m.GetRange() != nil {
		if c.Range, c.Wanted, err = decodeRange(m.GetRange()); err != nil {
			return nil, status.Error(codes.InvalidArgument, err.Error())
		}
	}
	part, err := s.options.Handler.Compare(ctx, peer.Region, c)
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.CompareReply{
		Hello: s.hello(ctx, peer.Region), Items: uint64(part.Items), Sums: part.Sums, Repaired: uint64(part.Repaired), Next: part.Next,
		Ranged: part.Ranged, Differing: part.Differing,
	}, nil
}

// Lack returns the indexes of the states for which the remote region has an older version
// or none. The states carry only key attributes. A tombstone counts as missing only if the
// region has a live item.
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
	var missing []int
	for _, n := range reply.GetLacking() {
		if int(n) >= states.Count {
			return nil, storage.Errorf(storage.Corrupt, "region %s lacks state %d of %d", l.options.Remote, n, states.Count)
		}
		missing = append(missing, int(n))
	}
	return missing, nil
}

// Lack serves Link.Lack and Link.History.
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
	if m.GetHistory() {
		return s.history(ctx, peer.Region, &states)
	}
	missing, err := s.options.Handler.Lack(ctx, peer.Region, &states)
	if err != nil {
		return nil, unavailable(err)
	}
	reply := &pb.LackReply{Hello: s.hello(ctx, peer.Region)}
	for _, n := range missing {
		reply.Lacking = append(reply.Lacking, uint32(n))
	}
	return reply, nil
}
