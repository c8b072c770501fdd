package sender

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/version"
)

// A region that is put back to an earlier copy has forgotten states that it had
// acknowledged, and the cursor is past them. So a sender remembers a few of the
// last states that the region must hold, since it acknowledged or even made them,
// and asks for them whenever there is a new connection, except those that tombstone GC
// may have removed there.

const (
	// recallTimeout bounds the question. Nothing is shipped while it is asked. A region
	// that has just started cannot answer yet, so one that fails is asked again after
	// recallSoon, then after twice that, and so on up to recallAgain.
	recallTimeout = 2 * time.Second
	recallSoon    = 250 * time.Millisecond
	recallAgain   = 10 * time.Second
)

// mustHold reports whether a healthy region still has a state or a newer one, so that its absence
// proves a rollback. stored is what this region has under the key now. That alone does not tell:
// the key may have been deleted, collected everywhere, and written here again.
func (s *Sender) mustHold(h held, stored *machine.Stored, turns machine.Turns) bool {
	joined := s.membership.joined(s.options.Self).Time
	switch {
	case !stored.Exists && !(stored.Tombstone && turns.Recent(stored)):
		return false
	case h.version.Time < joined && s.membership.members[s.options.Self].Draining():
		return false // before this region rejoined to drain, the other may have deleted without a tombstone
	case h.live, stored.Exists && stored.Version == h.version:
		return true
	}
	// No tombstone is collected that is newer than the start of the current GC round. Rounds
	// from before either region joined may be unknown to this partition.
	return h.version.Time >= max(version.FromMillis(turns.Began[0]), joined, s.membership.joined(s.options.Remote).Time)
}

// recallAnew has the region asked over the connection that there is now.
func (s *Sender) recallAnew(now time.Time) {
	s.reached, s.recallAt, s.recallWait = s.options.Link.Reached(), now, recallSoon
}

// recallDue reports whether there is a connection over which the region was not
// asked yet.
func (s *Sender) recallDue(now time.Time) bool {
	select {
	case <-s.reached:
		s.recallAnew(now)
	default:
	}
	return !s.recallAt.IsZero() && !now.Before(s.recallAt) && s.acked.phase == Feed
}

// recall asks whether the region holds what it must. If it does not, it is filled
// again.
func (s *Sender) recall(ctx context.Context) error {
	states := link.Shipment{
		Table:        s.options.Global.ID,
		Source:       s.options.Partition.ID(),
		SourceJoined: s.membership.joined(s.options.Self),
		TargetJoined: s.membership.joined(s.options.Remote),
	}
	turns := s.options.Partition.Meta().Turns
	for _, h := range decodeHeld(s.acked.held) {
		stored, err := s.options.Partition.Get([]byte(h.key))
		if err != nil {
			return fmt.Errorf("sender: read an item for the rollback check: %w", err)
		}
		if !s.mustHold(h, &stored, turns) {
			continue
		}
		attributes, err := s.options.Table.DecodeKey([]byte(h.key))
		if err != nil {
			return fmt.Errorf("sender: decode a key for the rollback check: %w", err)
		}
		states.Add(link.State{Version: h.version, Tombstone: true, Item: item.Encode(attributes)})
	}
	if states.Count == 0 {
		s.recallAt = time.Time{}
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	missing, err := s.options.Link.Recall(asking, &states)
	if err != nil {
		s.recallAt = time.Now().Add(s.recallWait)
		s.recallWait = min(2*s.recallWait, recallAgain)
		return nil
	}
	if missing > 0 {
		s.options.Logger.Warn("sender: the remote region has lost acknowledged writes and will be backfilled again", "lost", missing, "checked", states.Count)
		if err := s.options.Forgot(ctx); err != nil {
			return fmt.Errorf("sender: request the backfill of a rolled-back region: %w", err)
		}
		if err := s.restart(ctx); err != nil {
			return err
		}
	}
	s.recallAt = time.Time{}
	return nil
}
