package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
)

// Handler is what a region does about what other regions ask of it. Its
// methods are called concurrently; from is the region that asks.
type Handler interface {
	// Receive applies a shipment and returns the verdict on it.
	Receive(ctx context.Context, from string, s *Shipment) Verdict
	// Exchange takes in another region's view of the global tables and returns
	// this region's.
	Exchange(ctx context.Context, from string, tables []byte) ([]byte, error)
	// Inquire says what there is under a table's name.
	Inquire(ctx context.Context, from string, table string) (Presence, error)
	// Leave gives up this region's replica of a global table, if it may, and
	// with dryRun only says whether it would.
	Leave(ctx context.Context, from string, globalID string, dryRun bool) (Consent, error)
	// Recall counts the states that this region does not hold, neither as they
	// were nor in a newer version.
	Recall(ctx context.Context, from string, states *Shipment) (missing int, err error)
	// Compare says what a part of a table is like here, or ships what the other region
	// lacks of it.
	Compare(ctx context.Context, from string, c Comparison) (Compared, error)
	// Lack finds the states that this region lacks.
	Lack(ctx context.Context, from string, states *Shipment) (lacking []int, err error)
	// Conflicts is a part of those that this region keeps of a global table, from a place on.
	Conflicts(ctx context.Context, from string, globalID, place string) (Journal, error)
	// History serves Link.History.
	History(ctx context.Context, from string, keys *Shipment) (History, error)
	// Checkpoint serves Link.Checkpoint.
	Checkpoint(ctx context.Context, from string, replica *Shipment, previous checkpoint.Checkpoint) (checkpoint.Checkpoint, checkpoint.Result, error)
}

// ServerOptions says who serves.
type ServerOptions struct {
	// Self is who answers.
	Self Identity
	// Known reports whether a region is one of the deployment's. Others are
	// refused.
	Known func(region string) bool
	// Registry knows regions by more than their names. Default: names are enough.
	Registry Registry
	// Members and Link make the server accept only the processes that the nodes at the addresses of their
	// region's link confirm. Set both or neither. Link returns nil for an unknown region.
	Members Members
	Link    func(region string) *Link
	// Handler does the work.
	Handler Handler
	// Met is told of each region that connects. Default: nobody.
	Met func(region string)
	// Isolated reports whether this node is cut off from its region. Senders then use others. Default: it never is.
	Isolated func() bool
	// MemoryBytes bounds the batches that have been received and not answered. Default 128 MiB.
	MemoryBytes int64
	// Pacer slows the merging of backlogs and backfills for this node's clients. Default: none.
	Pacer *flow.Pacer
	// Logger gets refusals. Default: none.
	Logger *slog.Logger
}

// Server is the end of the links that lead here. It is safe for concurrent
// use.
type Server struct {
	options ServerOptions
	codec   *compressor
	admission

	mu struct {
		sync.Mutex
		paused  map[string]bool
		streams map[*incoming]struct{}
		closed  bool
		warned  time.Time // see warnOfRefusal
		// requests is nil until ServeRequests.
		requests RequestHandler
	}
	readers sync.WaitGroup // one for each stream ever served
}

// incoming is one stream of shipments from another region.
type incoming struct {
	peer Identity
	end  chan struct{} // closed to end the stream
	once sync.Once

	// turn is held while sending, which may wait for the other end.
	turn  chan struct{}
	ended bool // guarded by turn
}

func (in *incoming) stop() { in.once.Do(func() { close(in.end) }) }

// send answers a shipment, unless the stream has been ended here. A stream
// that cannot be written to cannot be read from either, so that errors show up
// there.
func (in *incoming) send(stream grpc.BidiStreamingServer[pb.ShipRequest, pb.ShipReply], reply *pb.ShipReply) {
	in.turn <- struct{}{}
	defer func() { <-in.turn }()
	if !in.ended {
		_ = stream.Send(reply)
	}
}

// finish makes sure that nothing is sent any more.
func (in *incoming) finish() {
	in.turn <- struct{}{}
	defer func() { <-in.turn }()
	in.ended = true
}

// NewServer makes a server. It serves once it is registered with a gRPC server
// made with GRPCServerOptions. The caller must Close it, before the gRPC
// server is stopped gracefully, which would wait for streams.
func NewServer(o ServerOptions) (*Server, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Registry == nil {
		o.Registry = namesOnly{}
	}
	if o.Link == nil {
		o.Link = func(string) *Link { return nil }
	}
	codec, err := newCompressor()
	if err != nil {
		return nil, fmt.Errorf("link: %w", err)
	}
	s := &Server{options: o, codec: codec, admission: newAdmission(&o)}
	s.mu.paused = map[string]bool{}
	s.mu.streams = map[*incoming]struct{}{}
	return s, nil
}

// GRPCServerOptions is what a gRPC server needs to serve links: windows for a
// long way, and leave for the pings that clients send.
func GRPCServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(maxMessage),
		grpc.MaxSendMsgSize(maxMessage),
		grpc.InitialWindowSize(streamWindow),
		grpc.InitialConnWindowSize(connWindow),
		grpc.ReadBufferSize(bufferSize),
		grpc.WriteBufferSize(bufferSize),
		grpc.SharedWriteBuffer(true),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}),
	}
}

// Register offers the service on a gRPC server.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	pb.RegisterReplicationServer(r, service{server: s})
	pb.RegisterLivenessServer(r, livenessService{isolated: s.options.Isolated})
	if s.options.Members != nil {
		pb.RegisterIdentityServer(r, identityService{server: s})
	}
}

// Close ends all streams and waits until nothing is being applied any more.
func (s *Server) Close() {
	s.mu.Lock()
	s.mu.closed = true
	for in := range s.mu.streams {
		in.stop()
	}
	s.mu.Unlock()
	s.readers.Wait()
	s.codec.close()
}

// Pause refuses a region, as if the network had failed, until Resume.
func (s *Server) Pause(region string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.paused[region] = true
	for in := range s.mu.streams {
		if in.peer.Region == region {
			in.stop()
		}
	}
}

// Resume ends a Pause.
func (s *Server) Resume(region string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.paused, region)
}

// hello is what this side says of itself to another region.
func (s *Server) hello(ctx context.Context, to string) *pb.Hello {
	h := helloMessage(s.options.Self)
	h.RegionId, _ = s.options.Registry.ID(ctx) // admit has waited for it
	h.KnowsId = s.options.Registry.Known(to)
	return h
}

// admit lets a speaker in or says why not.
func (s *Server) admit(ctx context.Context, h *pb.Hello) (Identity, error) {
	peer, err := s.admitAnyVersion(ctx, h)
	if err != nil {
		return Identity{}, err
	}
	if err := s.requireVersion(ctx, peer.Region); err != nil {
		return Identity{}, unavailable(err)
	}
	return peer, nil
}

// admitAnyVersion is admit for what a region needs to report its cluster version.
func (s *Server) admitAnyVersion(ctx context.Context, h *pb.Hello) (Identity, error) {
	peer, err := s.identify(ctx, h)
	if err != nil {
		return Identity{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.paused[peer.Region] {
		return Identity{}, status.Error(codes.Unavailable, "paused")
	}
	return peer, nil
}

// warnOfRefusal logs at most once a minute, because every node of a refused region keeps trying.
func (s *Server) warnOfRefusal(message string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.mu.warned) >= time.Minute {
		s.mu.warned = time.Now()
		s.options.Logger.Warn(message, args...)
	}
}

// enter makes a stream known, so that it can be ended.
func (s *Server) enter(peer Identity) (*incoming, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed || s.mu.paused[peer.Region] {
		return nil, status.Error(codes.Unavailable, "not serving")
	}
	in := &incoming{peer: peer, end: make(chan struct{}), turn: make(chan struct{}, 1)}
	s.mu.streams[in] = struct{}{}
	s.readers.Add(1)
	return in, nil
}

func (s *Server) leave(in *incoming) {
	s.mu.Lock()
	delete(s.mu.streams, in)
	s.mu.Unlock()
	s.readers.Done()
}

// service is the generated interface, kept off Server's own methods.
type service struct {
	pb.UnimplementedReplicationServer
	server *Server
}

// Ship serves one stream of shipments.
func (v service) Ship(stream grpc.BidiStreamingServer[pb.ShipRequest, pb.ShipReply]) error {
	s, ctx := v.server, stream.Context()
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	peer, err := s.admitAnyVersion(ctx, first.GetHello())
	if err != nil {
		return err
	}
	hello := s.hello(ctx, peer.Region)
	hello.Credit = s.credit()
	if err := stream.Send(&pb.ShipReply{Hello: hello}); err != nil {
		return err
	}
	in, err := s.enter(peer)
	if err != nil {
		return err
	}
	if l := s.options.Link(peer.Region); l != nil {
		// The link may have been replaced before Disconnect could find this stream.
		if err := s.acceptPeer(ctx, peer); err != nil {
			s.leave(in)
			return err
		}
		l.claims.addStreams(claimOf(peer), 1)
		defer l.claims.addStreams(claimOf(peer), -1)
	}
	// Recv returns when the stream breaks and not before, and a server breaks
	// a stream by returning from here. So reading has a goroutine of its own,
	// which outlives this call for a moment; Close waits for it.
	if s.options.Met != nil {
		s.options.Met(peer.Region)
	}
	ended := make(chan error, 1)
	go func() {
		defer s.leave(in)
		ended <- s.read(stream, in)
	}()
	defer in.finish()
	select {
	case err := <-ended:
		return err
	case <-in.end:
		return status.Error(codes.Unavailable, "the receiving node closed the stream")
	}
}

// Exchange serves Link.Exchange.
func (v service) Exchange(ctx context.Context, m *pb.ExchangeRequest) (*pb.ExchangeReply, error) {
	s := v.server
	peer, err := s.admitAnyVersion(ctx, m.GetHello())
	if err != nil {
		return nil, err
	}
	if err := s.options.Link(peer.Region).readVersion(m.GetTables()); err != nil {
		return nil, unavailable(s.errRefusing(peer.Region, err))
	}
	tables, err := s.options.Handler.Exchange(ctx, peer.Region, m.GetTables())
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.ExchangeReply{Hello: s.hello(ctx, peer.Region), Tables: tables}, nil
}

// Inquire serves Link.Inquire.
func (v service) Inquire(ctx context.Context, m *pb.InquireRequest) (*pb.InquireReply, error) {
	s := v.server
	peer, err := s.admit(ctx, m.GetHello())
	if err != nil {
		return nil, err
	}
	p, err := s.options.Handler.Inquire(ctx, peer.Region, m.GetTableName())
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.InquireReply{
		Hello: s.hello(ctx, peer.Region), Exists: p.Exists, GlobalId: p.GlobalID,
		TableId: p.TableID, Archive: p.Archive, ArchiveRegionId: p.ArchiveRegionID, QuotaRefusal: p.QuotaRefusal,
	}, nil
}

func unavailable(err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return status.FromContextError(err).Err()
	}
	return status.Error(codes.Unavailable, err.Error())
}
