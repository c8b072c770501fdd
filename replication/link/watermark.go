package link

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage"
)

// WatermarkQuery asks how far a region's writes have been delivered to Target.
type WatermarkQuery struct {
	Target string `json:"target"`
	// Table is a global ID, or empty for all tables.
	Table string `json:"table,omitempty"`
	// AliveWithin, if positive, is how recently the source's connections to Target must have been alive.
	// Otherwise the watermark is unknown, and the check has not passed.
	AliveWithin time.Duration `json:"aliveWithin,omitempty"`
}

// Watermark says that the target has every write that was acknowledged at least Age before the
// query was made, or a newer state of its item. It is a duration so that no clocks are compared.
type Watermark struct {
	Known bool          `json:"known,omitempty"`
	Age   time.Duration `json:"age,omitempty"`
	// Reason is what holds the watermark back, if that is known.
	Reason string `json:"reason,omitempty"`
	// Check is the source's rollback check of the target. If that has passed, it did so at least CheckAge ago.
	Check    Check         `json:"check,omitempty"`
	CheckAge time.Duration `json:"checkAge,omitempty"`
	// SourceIntact says that no node of the source has restarted since it passed the target's check,
	// at least SourceIntactAge ago.
	SourceIntact    bool          `json:"sourceIntact,omitempty"`
	SourceIntactAge time.Duration `json:"sourceIntactAge,omitempty"`
	// SourceEvacuated says that the source refuses client writes to the table. 1.0.0 does not set it.
	SourceEvacuated bool `json:"sourceEvacuated,omitempty"`
}

// Check is how far a region is with finding and replacing what another has lost in a rollback. The
// numbers are sent between regions.
type Check uint32

const (
	// CheckUnknown says that the regions are not replicating.
	CheckUnknown Check = 0
	// CheckPassed says that the target lacks nothing that it had sent to the source or acknowledged.
	CheckPassed Check = 1
	// CheckResending says that the target may have lost its latest changes, which are being sent again.
	CheckResending Check = 2
	// CheckRescanning says that the target is being sent a full scan, although it is ACTIVE.
	CheckRescanning Check = 3
	// CheckRunning says that the regions are connected, and that the target has yet to respond.
	CheckRunning Check = 4
)

// Pending reports whether the check is in progress.
func (c Check) Pending() bool { return c > CheckPassed }

// And returns the state of two partitions together. CheckRunning does not hide that writes are being sent again.
func (c Check) And(other Check) Check {
	if c.Pending() && other.Pending() && max(c, other) == CheckRunning {
		return min(c, other)
	}
	if c.Pending() || other.Pending() {
		return max(c, other)
	}
	return min(c, other)
}

// Watermarks queries the other region. The keys identify tables with their replica sets.
func (l *Link) Watermarks(ctx context.Context, q WatermarkQuery) (map[uint64]Watermark, error) {
	s, err := l.session()
	if err != nil {
		return nil, err
	}
	reply, err := pb.NewWatermarksClient(s.conn).Get(ctx, &pb.WatermarksRequest{
		Hello: s.self, Target: q.Target, Table: q.Table, AliveWithinMicros: uint64(q.AliveWithin.Microseconds()),
	})
	if err != nil {
		return nil, storage.Errorf(storage.Unavailable, "region %s did not respond: %s", s.peer.Region, status.Convert(err).Message())
	}
	if _, err := l.check(reply.GetHello()); err != nil {
		return nil, err
	}
	all := make(map[uint64]Watermark, len(reply.GetTables()))
	for key, w := range reply.GetTables() {
		all[key] = Watermark{
			Known: w.AgeMicros != nil, Age: time.Duration(w.GetAgeMicros()) * time.Microsecond, Reason: w.GetReason(),
			Check: Check(w.GetCheck()), CheckAge: time.Duration(w.GetCheckAgeMicros()) * time.Microsecond,
			SourceIntact: w.GetSourceIntact(), SourceIntactAge: time.Duration(w.GetSourceIntactAgeMicros()) * time.Microsecond,
			SourceEvacuated: w.GetSourceEvacuated(),
		}
	}
	return all, nil
}

// RegisterWatermarks offers the other end of Link.Watermarks on a gRPC server.
func (s *Server) RegisterWatermarks(r grpc.ServiceRegistrar, get func(context.Context, WatermarkQuery) (map[uint64]Watermark, error)) {
	pb.RegisterWatermarksServer(r, watermarkService{server: s, get: get})
}

type watermarkService struct {
	pb.UnimplementedWatermarksServer
	server *Server
	get    func(context.Context, WatermarkQuery) (map[uint64]Watermark, error)
}

func (s watermarkService) Get(ctx context.Context, req *pb.WatermarksRequest) (*pb.WatermarksReply, error) {
	peer, err := s.server.admit(ctx, req.GetHello())
	if err != nil {
		return nil, err
	}
	all, err := s.get(ctx, WatermarkQuery{
		Target: req.GetTarget(), Table: req.GetTable(), AliveWithin: time.Duration(req.GetAliveWithinMicros()) * time.Microsecond,
	})
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	reply := &pb.WatermarksReply{Hello: s.server.hello(ctx, peer.Region), Tables: make(map[uint64]*pb.Watermark, len(all))}
	for key, w := range all {
		reply.Tables[key] = &pb.Watermark{
			Reason: strings.ToValidUTF8(w.Reason, "?"),
			Check:  uint32(w.Check), CheckAgeMicros: uint64(w.CheckAge.Microseconds()),
			SourceIntact: w.SourceIntact, SourceIntactAgeMicros: uint64(w.SourceIntactAge.Microseconds()),
			SourceEvacuated: w.SourceEvacuated,
		}
		if w.Known {
			reply.Tables[key].AgeMicros = new(uint64((w.Age + time.Microsecond - 1).Microseconds()))
		}
	}
	return reply, nil
}
