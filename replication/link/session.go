package link

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// session is one connection of a lane, from hello to its end. Its mutable
// fields are guarded by the link's mutex.
type session struct {
	lane    *lane
	self    *pb.Hello
	peer    Identity
	conn    *grpc.ClientConn
	address string
	cancel  context.CancelCauseFunc
	client  pb.ReplicationClient
	stream  grpc.BidiStreamingClient[pb.ShipRequest, pb.ShipReply]

	// patience is how many heartbeats may be missed.
	patience int

	wake      chan struct{} // tells send that it may have work
	suspected chan struct{} // tells watch that suspect is set
	// queues has the batches that are not written yet.
	queues  [flow.Priorities]fairQueue
	flights map[uint64]flight
	bytes   int // of all flights, compressed
	nextID  uint64
	// cost is that of all flights, and written that of the written ones, which credit bounds.
	cost, written, credit int
	// heard is when the peer last sent anything. quiet counts the intervals that have ended since, and
	// missed the whole ones in which a ping was waiting.
	heard         time.Time
	quiet, missed int
	// pinging says that a ping is waiting. suspect is set from another connection's silence until a large ping has passed.
	pinging, suspect bool
	// leaving says that the connection is being closed because its peer is isolated.
	leaving bool
	// refused has the time at which the peer last refused a batch, by its source.
	refused map[uint64]time.Time
	// watched says that heartbeats are expected, and requested that the peer has been told so.
	watched, requested bool
	// probing says that a probe is in progress.
	probing bool
}

// flight is a shipment that waits for its verdict.
type flight struct {
	source     uint64
	size, cost int
	done       func(Verdict, error)
}

func openSession(ctx context.Context, ln *lane, conn *grpc.ClientConn) (*session, error) {
	s := &session{
		lane:      ln,
		conn:      conn,
		suspected: make(chan struct{}, 1),
		refused:   map[uint64]time.Time{},
		client:    pb.NewReplicationClient(conn),
		wake:      make(chan struct{}, 1),
		flights:   map[uint64]flight{},
	}
	err := ln.link.introduce(ctx, conn)
	if err == nil {
		s.self, err = ln.link.hello(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("link: handshake: %w", err)
	}
	stream, err := s.client.Ship(metadata.AppendToOutgoingContext(ctx, pingsHeader, "1"))
	if err != nil {
		return nil, fmt.Errorf("link: open stream: %w", err)
	}
	began := time.Now()
	if err := stream.Send(&pb.ShipRequest{Hello: s.self}); err != nil && err != io.EOF {
		return nil, fmt.Errorf("link: send handshake: %w", err)
	}
	// After io.EOF the reason comes from Recv.
	reply, err := stream.Recv()
	if err != nil {
		return nil, fmt.Errorf("link: handshake: %w", err)
	}
	s.heard = time.Now()
	s.patience = missedHeartbeats + int(2*s.heard.Sub(began)/heartbeatEvery)
	if s.peer, err = s.check(reply.GetHello()); err != nil {
		return nil, err
	}
	if err := ln.link.acceptDialed(ctx, s.peer); err != nil {
		return nil, fmt.Errorf("link: %w", err)
	}
	s.stream, s.credit = stream, creditOf(reply.GetHello().GetCredit())
	return s, nil
}

// check makes sure that the other end is who this link leads to.
func (s *session) check(h *pb.Hello) (Identity, error) { return s.lane.link.check(h) }

func (l *Link) check(h *pb.Hello) (Identity, error) {
	peer, err := parseHello(h, l.options.Self)
	if err != nil {
		return Identity{}, err
	}
	if peer.Region != l.options.Remote {
		return Identity{}, fmt.Errorf("link: the node answers for region %s, not for %s", peer.Region, l.options.Remote)
	}
	return peer, nil
}

func helloMessage(id Identity) *pb.Hello {
	return &pb.Hello{
		Region: id.Region, Cluster: id.Cluster, Account: id.Account, Node: id.Node, Process: id.Process,
		Protocol: Protocol, MaxItemBytes: limits.MaxItemBytes,
	}
}

// parseHello reads a hello and makes sure that the speaker belongs here.
func parseHello(h *pb.Hello, self Identity) (Identity, error) {
	here, there := cmp.Or(self.Account, cluster.DefaultAccount), cmp.Or(h.GetAccount(), cluster.DefaultAccount)
	switch {
	case h == nil:
		return Identity{}, fmt.Errorf("link: missing handshake")
	case h.GetProtocol() != Protocol:
		return Identity{}, fmt.Errorf("link: region %s speaks protocol %d, this is %d", h.GetRegion(), h.GetProtocol(), Protocol)
	case h.GetCluster() != self.Cluster:
		return Identity{}, fmt.Errorf("link: region %s belongs to cluster %q, this is %q", h.GetRegion(), h.GetCluster(), self.Cluster)
	case here != there:
		return Identity{}, fmt.Errorf("link: region %s has account ID %s, but region %s has %s: create the new region with the --account-id of the existing one",
			h.GetRegion(), there, self.Region, here)
	}
	return Identity{
		Region: h.GetRegion(), Cluster: h.GetCluster(), Account: h.GetAccount(), Node: h.GetNode(),
		RegionID: h.GetRegionId(), Knows: h.GetKnowsId(), Process: h.GetProcess(),
	}, nil
}

func (s *session) exchange(ctx context.Context, tables []byte) ([]byte, error) {
	reply, err := s.client.Exchange(ctx, &pb.ExchangeRequest{Hello: s.self, Tables: tables})
	if status.Code(err) == codes.ResourceExhausted {
		err = fmt.Errorf("%w: %w", ErrTooLarge, err)
	}
	if err != nil {
		return nil, &storage.Error{Kind: storage.Unavailable, Op: "link.Exchange", Err: err}
	}
	if _, err := s.check(reply.GetHello()); err != nil {
		return nil, err
	}
	return reply.GetTables(), nil
}

func (s *session) inquire(ctx context.Context, table string) (Presence, error) {
	reply, err := s.client.Inquire(ctx, &pb.InquireRequest{Hello: s.self, TableName: table})
	if err != nil {
		return Presence{}, &storage.Error{Kind: storage.Unavailable, Op: "link.Inquire", Err: err}
	}
	if _, err := s.check(reply.GetHello()); err != nil {
		return Presence{}, err
	}
	return Presence{
		Exists: reply.GetExists(), GlobalID: reply.GetGlobalId(),
		TableID: reply.GetTableId(), Archive: reply.GetArchive(), ArchiveRegionID: reply.GetArchiveRegionId(), QuotaRefusal: reply.GetQuotaRefusal(),
	}, nil
}
