package sender

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/replication/link"
)

const (
	// maxFlightBytes bounds what a cursor has under way while the other region refuses some of it (a
	// partition without a leader, a parked state), so that it leaves the link to the others. Otherwise
	// the link's window is the limit. A partition that ships a shipment
	// for each of its commits has hundreds of small ones under way over a long
	// way, and must not wait for a round trip before the next: maxFlights is out
	// of its reach, and bounds what flights cost beside their bytes.
	maxFlightBytes = 4 << 20
	maxFlights     = 1024

	minRetry = 50 * time.Millisecond
	maxRetry = 30 * time.Second
)

// flight is a shipment under way, or waiting to go again.
type flight struct {
	// keys are those of the states that are not acknowledged. The batch under way covers the first
	// sent of them, with count states.
	keys        []string
	sent, count int
	// bytes is the size of the first batch, and sample the state that was sampled from it.
	bytes  int
	sample sampledState
	// from is where the cursor stood before.
	from position
	// mark is where the cursor stands once this flight and all before it are
	// done.
	mark position
	// made is when the changes in it were made, in milliseconds.
	made []int64

	done, refused bool
	retryAt       time.Time // when it should go again; zero while it is under way
}

// verdict is what the link reported about a flight.
type verdict struct {
	cursor  *cursor
	flight  *flight
	verdict link.Verdict
	err     error
}

// window is the flights under way, in the order in which they were read.
type window struct {
	flights []*flight
	bytes   int
	// waiting counts the flights that wait to go again.
	waiting int
	// refused counts the flights that were refused and are not done yet.
	refused int
}

func (w *window) empty() bool { return len(w.flights) == 0 }

// full reports whether no more may be read. linkLimits says that the link has a window of its own.
func (w *window) full(linkLimits bool) bool {
	return len(w.flights) >= maxFlights || w.bytes >= maxFlightBytes && (w.refused > 0 || !linkLimits)
}

func (w *window) add(f *flight) {
	w.flights = append(w.flights, f)
	w.bytes += f.bytes
}

// last is the flight read last. The window must not be empty.
func (w *window) last() *flight { return w.flights[len(w.flights)-1] }

// land takes the flights out that are done and have none before them that is
// not. It returns the mark of the last.
func (w *window) land() (mark position, ok bool) {
	n := 0
	for n < len(w.flights) && w.flights[n].done {
		mark, ok = w.flights[n].mark, true
		w.bytes -= w.flights[n].bytes
		w.flights[n] = nil
		n++
	}
	w.flights = w.flights[n:]
	return mark, ok
}

// setRetry says when a flight should go again, zero that it is under way.
func (w *window) setRetry(f *flight, at time.Time) {
	if !f.retryAt.IsZero() {
		w.waiting--
	}
	if !at.IsZero() {
		w.waiting++
	}
	f.retryAt = at
}

// nextRetry is when the next flight should go again, of those that were not due at a time.
func (w *window) nextRetry(after time.Time) (at time.Time) {
	if w.waiting == 0 {
		return at
	}
	for _, f := range w.flights {
		if f.retryAt.After(after) {
			at = earlier(at, f.retryAt)
		}
	}
	return at
}

// earlier returns the earlier of two times. The zero time is never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// due returns a flight that should go again by now, nil when there is none.
func (w *window) due(now time.Time) *flight {
	if w.waiting == 0 {
		return nil
	}
	for _, f := range w.flights {
		if !f.retryAt.IsZero() && !f.retryAt.After(now) {
			return f
		}
	}
	return nil
}

// ship gives a batch to the link, with the cursor's ticket. An empty one is done at once.
func (s *Sender) ship(c *cursor, b *batch) {
	f := b.flight
	c.window.setRetry(f, time.Time{})
	if f.count = b.Count; f.count == 0 {
		s.acknowledge(c, f, time.Now())
		return
	}
	ticket, sent := c.ticket, time.Now()
	c.ticket = nil
	ticket.Resize(flow.Cost(b.Count, len(b.Body)))
	s.options.Link.Ship(&b.Shipment, func(v link.Verdict, err error) {
		if err == nil && v.Done {
			ticket.Delivered(sent)
		} else {
			ticket.Release()
		}
		s.deliver(verdict{cursor: c, flight: f, verdict: v, err: err})
	})
}

// deliver hands a verdict to the sender's goroutine. It runs on the link's.
func (s *Sender) deliver(v verdict) {
	s.mu.Lock()
	s.mu.verdicts = append(s.mu.verdicts, v)
	s.mu.Unlock()
	loop.Signal(s.wake)
}

// takeVerdicts draws the conclusions from the verdicts that have come.
func (s *Sender) takeVerdicts() {
	s.mu.Lock()
	verdicts := s.mu.verdicts
	s.mu.verdicts = nil
	s.mu.Unlock()

	now := time.Now()
	for _, v := range verdicts {
		switch c, f := v.cursor, v.flight; {
		case c != s.changes && c != s.recent && c != s.scan: // abandoned
		case v.err != nil:
			c.window.setRetry(f, now)
			s.fail(v.err)
		case v.verdict.Done:
			s.acknowledge(c, f, now)
		default:
			if !f.refused {
				f.refused = true
				c.window.refused++
			}
			c.window.setRetry(f, now.Add(min(max(v.verdict.RetryAfter, minRetry), maxRetry)))
			s.options.Meter.retried()
			s.note(v.verdict.Reason)
		}
	}
	if len(verdicts) > 0 {
		s.advanceCursors()
	}
}

// acknowledge takes the states of a flight's last batch as delivered.
func (s *Sender) acknowledge(c *cursor, f *flight, now time.Time) {
	if f.keys = f.keys[f.sent:]; len(f.keys) > 0 {
		s.options.Meter.acknowledged(f.count, nil, s.options.Now())
		c.window.setRetry(f, now)
		return
	}
	if f.count > 0 {
		s.options.Meter.acknowledged(f.count, f.made, s.options.Now())
	}
	if f.refused {
		c.window.refused--
	}
	f.done, f.keys, f.made = true, nil, nil
	for _, c := range s.cursors() {
		if c != nil && c.window.refused > 0 {
			return
		}
	}
	s.note("")
}
