package link

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/storage"
)

// Live changes tolerate a longer queue than background traffic, so the latter yields to them. Their
// window is never small, so that a burst on an idle link need not wait for it to grow.
var (
	liveBounds       = flow.Bounds{Min: 4 << 20, Initial: 4 << 20, Queue: 300 * time.Millisecond}
	backgroundBounds = flow.Bounds{Min: 32 << 10, Initial: 128 << 10, Queue: 150 * time.Millisecond}
)

// Window returns the window from which senders take capacity for batches of a priority.
func (l *Link) Window(p flow.Priority) *flow.Window {
	if p == flow.Live {
		return l.live
	}
	return l.background
}

// Room reports whether a source may send now. If not, the channel is closed
// when that may have changed.
func (l *Link) Room(source uint64) (bool, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.chooseLocked(source, flow.Live)
	return s != nil && s.bytes < l.options.Window, l.mu.space
}

// Ship sends a batch and later calls done with the receiver's Verdict, or with an error if the batch was lost with its
// connection. Without a connection done is called before Ship returns. done must not block. The link reads s.Body until
// Ship returns.
func (l *Link) Ship(s *Shipment, done func(Verdict, error)) {
	m := l.codec.pack(s)
	l.mu.Lock()
	to := l.chooseLocked(s.Source, priorityOf(m))
	if to == nil {
		err := l.errDownLocked()
		l.mu.Unlock()
		done(Verdict{}, err)
		return
	}
	defer l.mu.Unlock()
	to.nextID++
	m.Id = to.nextID
	to.flights[m.Id] = flight{source: s.Source, size: len(m.Body), cost: costOf(m), done: done}
	to.bytes += len(m.Body)
	to.cost += costOf(m)
	to.queues[priorityOf(m)].push(m)
	to.watched = true
	loop.Signal(to.wake)
}

// avoidFor is how long a partition prefers other nodes to one that has refused its batch.
const avoidFor = time.Minute

// chooseLocked returns the connection for a batch, or nil if there is none. A partition's live changes
// keep to one, so that they rarely overtake each other. The rest takes the least loaded. Both avoid a
// node that is silent, or has refused the partition: it may be unable to reach the leader in its region.
func (l *Link) chooseLocked(source uint64, p flow.Priority) *session {
	all := l.mu.sessions
	if len(all) == 0 {
		return nil
	}
	// Group ids are given out one after another. Leaders take turns too, so the ids are mixed first.
	chosen := all[(source*0x9e3779b97f4a7c15>>32)%uint64(len(all))]
	for _, s := range all {
		order := cmp.Or(min(s.missed, 1)-min(chosen.missed, 1), s.refused[source].Compare(chosen.refused[source]))
		if order < 0 || order == 0 && s.cost < chosen.cost && (p != flow.Live || chosen.cost >= chosen.credit) {
			chosen = s
		}
	}
	return chosen
}

func priorityOf(m *pb.Shipment) flow.Priority {
	return flow.Priority(min(m.GetPriority(), uint32(flow.Backfill)))
}

func costOf(m *pb.Shipment) int {
	size := min(m.GetRawSize(), maxBody)
	return flow.Cost(int(min(m.GetCount(), size)), max(int(size), len(m.GetBody())))
}

func creditOf(granted uint64) int { return int(min(granted, math.MaxInt32)) }

// add puts a new connection to use.
func (l *Link) add(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.sessions, l.mu.failure, l.mu.rejected = append(l.mu.sessions, s), nil, false
	delete(l.mu.foreign, s.address)
	if l.mu.lost {
		l.mu.lost = false
		l.options.Events.Emit(cluster.Event{Kind: cluster.LinkEvent}, "Region %s can be reached again.", l.options.Remote)
	}
	slices.SortFunc(l.mu.sessions, func(a, b *session) int { return cmp.Compare(a.lane.index, b.lane.index) })
	l.creditChangedLocked()
	l.signalSpaceLocked()
	close(l.mu.reached)
	l.mu.reached = make(chan struct{})
}

// remove takes a connection out of use.
func (l *Link) remove(s *session, cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.sessions = slices.DeleteFunc(l.mu.sessions, func(other *session) bool { return other == s })
	l.mu.failure = cause
	l.creditChangedLocked()
	l.signalSpaceLocked()
}

// creditChangedLocked bounds the windows. Background traffic leaves credit for live changes.
func (l *Link) creditChangedLocked() {
	credit := 0
	for _, s := range l.mu.sessions {
		credit += s.credit
	}
	l.live.SetMax(credit)
	l.background.SetMax(credit * 3 / 4)
}

func (l *Link) signalSpaceLocked() {
	close(l.mu.space)
	l.mu.space = make(chan struct{})
}

// send writes what is queued. It returns when ctx ends, or with an error that ends the connection.
func (s *session) send(ctx context.Context) error {
	throttle := s.lane.link.options.Throttle
	for {
		m := s.nextRequest()
		if m == nil {
			select {
			case <-s.wake:
				continue
			case <-ctx.Done():
				return nil
			}
		}
		if throttle != nil && m.Shipment != nil {
			if err := throttle.Wait(ctx, len(m.Shipment.Body)+len(m.Shipment.Saw)); err != nil {
				return fmt.Errorf("link: wait for bandwidth: %w", err)
			}
		}
		if s.stream.Send(m) != nil {
			<-ctx.Done() // receive learns the reason
			return nil
		}
	}
}

// nextRequest takes the most urgent message that the credit allows, or returns nil.
func (s *session) nextRequest() *pb.ShipRequest {
	l := s.lane.link
	l.mu.Lock()
	defer l.mu.Unlock()
	if watched := s.watched; s.requested != watched {
		s.requested = watched
		return &pb.ShipRequest{Heartbeats: &watched}
	}
	if s.written >= s.credit {
		return nil
	}
	for p := range s.queues {
		if m := s.queues[p].pop(); m != nil {
			s.written += costOf(m)
			return &pb.ShipRequest{Shipment: m}
		}
	}
	return nil
}

// receive hands verdicts to those who wait for them until the stream breaks.
func (s *session) receive() error {
	for {
		reply, err := s.stream.Recv()
		if err != nil {
			return fmt.Errorf("link: %w", err)
		}
		if f, ok := s.completeFlight(reply); ok {
			m := reply.GetVerdict()
			f.done(Verdict{
				Done:       m.GetDone(),
				RetryAfter: time.Duration(m.GetRetryAfterMs()) * time.Millisecond,
				Reason:     m.GetReason(),
				Accepted:   int(m.GetAccepted()),
				Behind:     int(m.GetRejectedBehind()),
				Identical:  int(m.GetRejectedIdentical()),
			}, nil)
		}
	}
}

// completeFlight takes in a reply, and returns the flight that it completes, if any.
func (s *session) completeFlight(reply *pb.ShipReply) (flight, bool) {
	l := s.lane.link
	l.mu.Lock()
	defer l.mu.Unlock()
	s.markActiveLocked()
	if s.written >= s.credit {
		loop.Signal(s.wake)
	}
	if credit := creditOf(reply.GetCredit()); credit > 0 && credit != s.credit {
		s.credit = credit
		l.creditChangedLocked()
	}
	if v := reply.GetVerdict(); v.GetDone() && v.GetReason() != "" {
		l.mu.slowed, l.mu.slowedAt = v.GetReason(), s.heard
	}
	id := reply.GetVerdict().GetId()
	f, ok := s.flights[id]
	if !ok {
		return flight{}, false
	}
	delete(s.flights, id)
	if !reply.GetVerdict().GetDone() {
		s.refused[f.source] = s.heard
	}
	if s.bytes >= l.options.Window && s.bytes-f.size < l.options.Window {
		l.signalSpaceLocked()
	}
	s.bytes -= f.size
	s.cost -= f.cost
	s.written -= f.cost
	return f, true
}

// failFlights reports every flight as lost. The session must have been removed from its link.
func (s *session) failFlights(cause error) {
	err := &storage.Error{Kind: storage.Unavailable, Op: "link.Ship", Message: "connection lost", Err: cause}
	for _, f := range s.flights {
		f.done(Verdict{}, err)
	}
}
