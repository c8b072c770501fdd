package simnet

import "time"

// Linux's bounds of the retransmission timeout, and its interval between the first SYN packets.
const (
	minRTO, maxRTO = 200 * time.Millisecond, 2 * time.Minute
	synInterval    = time.Second
)

// Drop silently drops the packets from one host to another that have at least so many bytes of payload, so all
// of them for 0. Each write counts as one packet.
//
// Unlike a cut, it models TCP's recovery. A dropped write blocks its stream, and is retransmitted with exponential
// backoff, so a connection resumes only some time after Restore. Without acknowledgements, the opposite direction stalls too.
func (n *Network) Drop(from, to string, bytes int) {
	n.path(route{from, to}).dropFrom.Store(&bytes)
}

// Restore undoes Drop.
func (n *Network) Restore(from, to string) {
	n.path(route{from, to}).dropFrom.Store(nil)
	n.heal(func(route) bool { return false }) // wakes the readers that have missed a reset
}

func (p *path) drops(bytes int) bool {
	from := p.dropFrom.Load()
	return from != nil && bytes >= *from
}

// transmitLocked schedules the retransmission of a new segment that does not get through.
func (h *half) transmitLocked(s *segment) {
	rto := minRTO + 2*time.Until(s.at)
	if !h.back.drops(0) {
		h.mu.ackBy = time.Time{}
	} else if h.mu.ackBy.IsZero() {
		h.mu.ackBy = time.Now().Add(rto)
	}
	if h.path.drops(len(s.data)) || expired(h.mu.ackBy) {
		s.rto, s.at = rto, s.at.Add(rto)
	}
}

// retransmitLocked sends a dropped segment again. If that works, the following ones need not wait for their own timeouts.
func (h *half) retransmitLocked(s *segment) {
	if h.path.drops(len(s.data)) || h.back.drops(0) {
		s.rto = min(2*s.rto, maxRTO)
		s.at = time.Now().Add(s.rto)
		return
	}
	for i := range h.mu.segments {
		if next := &h.mu.segments[i]; next.dropped() && !h.path.drops(len(next.data)) {
			next.at, next.rto = next.at.Add(-next.rto), 0
		}
	}
}

func (s segment) dropped() bool { return s.rto > 0 }
