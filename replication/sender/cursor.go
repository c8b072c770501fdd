package sender

import (
	"math"
	"time"

	"github.com/roundtabledb/roundtable/replication/internal/flow"
)

// A sender reads through up to three cursors at once. The last writer wins, so their order does not
// matter, and new changes wait neither for a scan nor for a backlog:
//
//   - changes follows the change log. Its position is the one that is stored.
//   - scan goes through all keys, for a backfill or a sweep. Its position is stored too.
//   - recent takes over the newest changes while changes drains a backlog, and replaces it once that is
//     acknowledged. It is not stored, so a new leader sends its part again.

// backlogAge is how long a change may wait before it belongs to a backlog.
const backlogAge = 3 * time.Second

// cursor is one sequence of reads, with the batches that it has in flight.
type cursor struct {
	priority flow.Priority
	// read is how far it has read, and acked how far the other region has everything.
	read, acked position
	// end is the last change to read.
	end    uint64
	window window
	// newer has the keys whose state was sent before the cursor reached their later changes.
	newer map[string]sentState
	// ticket is the cursor's place in the link's window, if it has asked for one. size is its cost.
	ticket *flow.Ticket
	size   int
}

func newChangeCursor(seq uint64, held string) *cursor {
	p := position{phase: Feed, seq: seq, held: held}
	return &cursor{priority: flow.Live, read: p, acked: p, end: math.MaxUint64, newer: map[string]sentState{}}
}

// release gives up the place in the link's window. c may be nil.
func (c *cursor) release() {
	if c != nil {
		c.ticket.Release()
		c.ticket = nil
	}
}

// cursors lists the cursors by priority. Those that do not exist are nil.
func (s *Sender) cursors() [3]*cursor { return [3]*cursor{s.recent, s.changes, s.scan} }

func (s *Sender) releaseAll() {
	for _, c := range s.cursors() {
		c.release()
	}
}

// moveTo forgets everything under way and goes on from p.
func (s *Sender) moveTo(p position) {
	s.releaseAll()
	s.checkpoints.abandon()
	s.changes, s.recent, s.scan, s.otherSamples = newChangeCursor(p.seq, p.held), nil, nil, ""
	if p.phase != Feed {
		s.scan = &cursor{priority: flow.Backfill, read: p, acked: p}
	}
	s.setAcked(p)
}

// hasMore reports whether a cursor has something to read.
func (s *Sender) hasMore(c *cursor) bool {
	if c == s.scan {
		return c.read.phase != Feed
	}
	return c.read.seq < min(c.end, s.options.Partition.Head())
}

// splitOffBacklog lets new changes pass those that have waited for long.
func (s *Sender) splitOffBacklog(now time.Time) {
	if s.recent != nil || s.changes.priority == flow.Live && s.pending.age(s.acked.seq, now) <= backlogAge {
		return
	}
	s.changes.release()
	s.changes.priority, s.changes.end = flow.Backlog, s.options.Partition.Head()
	s.recent = newChangeCursor(s.changes.end, "")
	s.advanceCursors()
}

// rejoinBacklog makes the recent changes part of the backlog again, because they have to wait too.
func (s *Sender) rejoinBacklog() {
	s.recent.release()
	s.recent, s.changes.end = nil, math.MaxUint64
}

// advanceCursors moves the cursors past the flights that are done, and drops those that have finished.
func (s *Sender) advanceCursors() {
	moved := false
	for _, c := range s.cursors() {
		if c == nil {
			continue
		}
		if mark, ok := c.window.land(); ok {
			c.acked, moved = mark, true
		}
	}
	p := s.acked
	if s.scan != nil {
		p = s.scan.acked
		if p.phase == Feed {
			s.keepSamples(s.scan)
			s.scan.release()
			s.scan = nil
		}
	}
	if s.recent != nil && s.changes.acked.seq >= s.changes.end {
		s.keepSamples(s.changes)
		s.changes.release()
		s.changes, s.recent, moved = s.recent, nil, true
	}
	if moved {
		p.seq, p.held = s.changes.acked.seq, s.samples()
		s.setAcked(p)
	}
}

// pendingMark says that a change existed at a time on the monotonic clock. Unlike the times in the
// change log, it is right whatever the wall clock has done.
type pendingMark struct {
	seq uint64
	at  time.Time
}

// age is a lower bound of the age of the oldest change after acked.
func (m pendingMark) age(acked uint64, now time.Time) time.Duration {
	if m.seq <= acked {
		return 0
	}
	return now.Sub(m.at)
}

// notePending moves the mark to the newest change once it has been acknowledged.
func (s *Sender) notePending(now time.Time) {
	if s.pending.seq <= s.acked.seq {
		s.pending = pendingMark{s.options.Partition.Head(), now}
	}
}

// oldestAge is the age, by the change log, of the first of this partition's changes after seq.
func (s *Sender) oldestAge(inherited inheritedLog, seq uint64) time.Duration {
	oldest, err := s.options.Partition.Changes(inherited.skipForeign(seq), 1)
	if err != nil || len(oldest) == 0 {
		return 0
	}
	return max(0, time.Duration(s.options.Now().UnixMilli()-oldest[0].TimeMillis)*time.Millisecond)
}
