package link

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
)

const (
	defaultMemoryBytes = 128 << 20
	// minCredit is the least credit of a stream.
	minCredit = 1 << 20
	// mergingBytes limits the batches that are being merged, for live changes and again for the rest.
	// It keeps partitions busy, and stays below what their queues accept.
	mergingBytes = 4 << 20
	// admissionTimeout bounds a batch's wait for that. Its sender then offers it again.
	admissionTimeout = 10 * time.Second
	retryBusyMillis  = 1000
)

// admission decides when received batches are merged.
type admission struct {
	memoryBytes int64
	// memory counts the batches that were read from streams. Reading stops when it is used up.
	// Senders that keep to their credit do not get so far.
	memory           *semaphore.Weighted
	live, background *flow.Window
}

func newAdmission(o *ServerOptions) admission {
	bytes := max(cmp.Or(o.MemoryBytes, defaultMemoryBytes), 2*maxBody)
	return admission{
		memoryBytes: bytes, memory: semaphore.NewWeighted(bytes),
		live: flow.NewWindow(mergingBytes, nil), background: flow.NewWindow(mergingBytes, o.Pacer),
	}
}

// credit is each stream's part of the memory. A quarter is kept back, because a sender exceeds its
// credit by one batch, and learns late of a lower one.
func (s *Server) credit() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return uint64(max(s.memoryBytes*3/4/int64(max(len(s.mu.streams), 1)), minCredit))
}

// read takes batches off a stream and merges them concurrently until it breaks.
func (s *Server) read(stream grpc.BidiStreamingServer[pb.ShipRequest, pb.ShipReply], in *incoming) error {
	ctx := stream.Context()
	var tasks sync.WaitGroup
	defer tasks.Wait()
	reply := func(v *pb.Verdict) { in.send(stream, &pb.ShipReply{Verdict: v, Credit: s.credit()}) }
	heartbeats := make(chan bool)
	defer close(heartbeats)
	progress := arriving(ctx)
	tasks.Go(func() {
		sendHeartbeats(heartbeats, func() {
			if progress() {
				reply(nil)
			}
		})
	})
	for {
		request, err := stream.Recv()
		if err != nil {
			return err
		}
		if request.Heartbeats != nil {
			heartbeats <- *request.Heartbeats
			continue
		}
		m := request.GetShipment()
		// A goroutine costs memory too, even for an empty batch.
		cost := min(int64(costOf(m))+4*flow.ItemCost, s.memoryBytes)
		if err := s.memory.Acquire(ctx, cost); err != nil {
			return err
		}
		tasks.Go(func() {
			v := s.apply(ctx, in.peer.Region, m)
			s.memory.Release(cost)
			reply(v)
		})
	}
}

// apply waits until the batch is admitted, and has it merged.
func (s *Server) apply(ctx context.Context, from string, m *pb.Shipment) *pb.Verdict {
	if err := s.requireVersion(ctx, from); err != nil {
		return &pb.Verdict{Id: m.GetId(), RetryAfterMs: retryPausedMillis, Reason: err.Error()}
	}
	class, window := flow.Class{Table: m.GetTable(), Priority: priorityOf(m)}, s.background
	if class.Priority == flow.Live {
		window = s.live
	}
	waiting, cancel := context.WithTimeout(ctx, admissionTimeout)
	ticket, err := window.Acquire(waiting, class, costOf(m))
	cancel()
	if err != nil {
		reason := "region " + s.options.Self.Region + " is still merging earlier changes of this table"
		return &pb.Verdict{Id: m.GetId(), RetryAfterMs: retryBusyMillis, Reason: reason}
	}
	defer ticket.Release()
	shipment, err := s.codec.unpack(m)
	if err != nil {
		s.options.Logger.Error("link: failed to decode a replication batch", "remote_region", from, "group", m.GetSource(), "error", err)
		return &pb.Verdict{Id: m.GetId(), RetryAfterMs: 1000, Reason: err.Error()}
	}
	v := s.options.Handler.Receive(ctx, from, &shipment)
	if v.Done {
		v.Reason = pacing(s.options.Self.Region, s.options.Pacer)
	}
	return &pb.Verdict{
		Id:                m.GetId(),
		Done:              v.Done,
		RetryAfterMs:      uint32(v.RetryAfter.Milliseconds()),
		Reason:            v.Reason,
		Accepted:          uint32(v.Accepted),
		RejectedBehind:    uint32(v.Behind),
		RejectedIdentical: uint32(v.Identical),
	}
}
