package sender

import (
	"cmp"
	"time"

	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// Status is how a sender is doing.
type Status struct {
	// Group is the partition's, TableID the global table's, Remote the region
	// that it ships to, and Joined the version with which that is a member.
	Group   uint64
	TableID string
	Remote  string
	Joined  hlc.Version
	// Registered says that changes are kept for the region, and tombstones.
	Registered bool
	Phase      Phase
	// Pending is how many changes the region lacks, at the most; those of other
	// regions count too until they have been passed over. Lag is the age of the
	// oldest.
	Pending uint64
	Lag     time.Duration
	// Foreign counts the changes after Acked that are not in Pending: those that were inherited in a
	// split and belong to other partitions, and new ones that have passed a backlog.
	Foreign uint64 `json:",omitempty"`
	// CaughtUp says that scans are over and that the region was close behind at
	// least once since.
	CaughtUp bool
	// InFlight is how many shipments wait for a verdict.
	InFlight int
	// Trouble is why nothing moves, or why it is slowed on purpose, as far as something is known.
	Trouble string
	// Set names the replica set that the sender works for. Passed is the last turn of the
	// partition before which all changes have reached the region, and Tombstones how many
	// deletions the partition remembers.
	Set        string
	Passed     uint64
	Tombstones int64
	// Acked is the last change that the region has, Turn one that the partition has begun, and
	// Asking says that the region was not asked yet whether it still holds what it must.
	Acked  uint64
	Turn   uint64
	Asking bool
	// CheckpointFailing says that the region is connected, but that the last request for a checkpoint failed.
	CheckpointFailing bool `json:",omitempty"`
}

// Head is the number of the partition's newest change.
func (s Status) Head() uint64 { return s.Acked + s.Pending + s.Foreign }

// status is what the sender's goroutine publishes.
type status struct {
	loaded   bool
	acked    position
	caughtUp bool
	inFlight int
	trouble  string
	// asking says that the region was not asked yet what it still holds.
	asking      bool
	reached     <-chan struct{}
	inherited   inheritedLog
	recentAcked uint64
	pending     pendingMark
	staleSince  time.Time
	scanRefusal string
	// safe is the position that the sender will not go back behind.
	safe              position
	checkpointFailure string
	// check is the state of the rollback check, and checkSince when it last changed.
	check      link.Check
	checkSince time.Time
}

func (s *Sender) publish() {
	s.notePending(time.Now())
	safe := s.acked
	if s.guarded() {
		safe, _ = s.membership.resume(s.durable)
	}
	if s.acked.phase == Feed && safe.phase == Feed && s.acked.seq >= s.goal && !s.caughtUp {
		// A busy partition on a long link always has many changes in flight, so time counts too.
		prompt := time.Since(s.goalSince) <= backlogAge
		s.goal, s.goalSince = s.options.Partition.Head(), time.Now()
		s.caughtUp = prompt || s.goal <= s.acked.seq+fewChanges
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.status.loaded = true
	s.mu.status.acked, s.mu.status.caughtUp = s.acked, s.caughtUp
	s.mu.status.inFlight = 0
	for _, c := range s.cursors() {
		if c != nil {
			s.mu.status.inFlight += len(c.window.flights)
		}
	}
	s.mu.status.recentAcked, s.mu.status.pending, s.mu.status.staleSince = s.recentAcked(), s.pending, s.staleSince
	s.mu.status.asking, s.mu.status.reached = !s.checkAt.IsZero() || s.checkpoints.pending(), s.reached
	s.mu.status.safe, s.mu.status.checkpointFailure = safe, s.checkpoints.failure
	s.mu.status.inherited = s.inherited
	s.mu.status.scanRefusal = s.scanRefusal
	if check := s.checkState(); check != s.mu.status.check {
		s.mu.status.check, s.mu.status.checkSince = check, time.Now()
	}
}

// fail notes an error, note a reason in words; "" that all is well.
func (s *Sender) fail(err error) { s.note(err.Error()) }

func (s *Sender) note(trouble string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.status.trouble = trouble
}

// Status returns how the sender is doing now.
func (s *Sender) Status() Status {
	s.mu.Lock()
	st := s.mu.status
	s.mu.Unlock()
	out := Status{
		Group:      s.options.Partition.ID(),
		TableID:    s.options.Global.ID,
		Remote:     s.options.Remote,
		Joined:     s.membership.joined(s.options.Remote),
		Registered: st.loaded,
		Phase:      st.acked.phase,
		CaughtUp:   st.caughtUp,
		InFlight:   st.inFlight,
		Trouble:    st.trouble,
		Set:        s.set,
	}
	if out.Trouble == "" && out.Phase != Feed {
		out.Trouble = st.scanRefusal
	}
	out.Trouble = cmp.Or(out.Trouble, st.checkpointFailure)
	if err := s.options.Link.Err(); err != nil {
		out.Trouble = err.Error()
	} else {
		out.CheckpointFailing = st.checkpointFailure != ""
	}
	if !st.loaded {
		return out
	}
	meta := s.options.Partition.Meta()
	out.Tombstones = meta.Tombstones
	out.Acked, out.Turn, out.Asking = st.acked.seq, s.membership.turn(meta.GCRounds), st.asking
	if st.safe.phase == Feed && st.safe.seq >= meta.GCRounds.Seq && !st.asking {
		out.Passed = meta.GCRounds.Last
	}
	if head := s.options.Partition.Head(); head > st.acked.seq {
		out.Foreign = st.inherited.foreignAfter(st.acked.seq) + st.recentAcked
		out.Pending = head - st.acked.seq - out.Foreign
	}
	if out.Pending > 0 {
		out.Lag = max(s.oldestAge(st.inherited, st.acked.seq), st.pending.age(st.acked.seq, time.Now()))
	}
	if !st.staleSince.IsZero() {
		out.Lag = max(out.Lag, time.Since(st.staleSince))
	}
	if out.Trouble == "" && (out.Phase != Feed || out.Lag > backlogAge) {
		out.Trouble = s.options.Link.Slowdown()
	}
	return out
}
