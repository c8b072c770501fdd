package sender

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A rolled-back region has lost states that it acknowledged, and the cursor is already past
// them. To detect this, a sender samples recent states that the region acknowledged or
// wrote. It checks them on every new connection, except those that tombstone GC may have
// removed there. Samples can miss a rollback, so they only cover what no checkpoint does.

const (
	// rollbackCheckTimeout bounds the check, which blocks replication. A region that has just started
	// cannot respond yet, so retries back off from minCheckBackoff to maxCheckBackoff.
	rollbackCheckTimeout = 2 * time.Second
	minCheckBackoff      = 250 * time.Millisecond
	maxCheckBackoff      = 10 * time.Second
)

// mustHold reports whether a healthy region still has a state or a newer one, so that its absence
// proves a rollback. stored is what this region has under the key now. That alone does not tell:
// the key may have been deleted, collected everywhere, and written here again.
func (s *Sender) mustHold(h sampledState, stored *layout.Record, rounds layout.GCRounds) bool {
	joined := s.membership.joined(s.options.Self).Time
	switch {
	case !stored.Exists && !(stored.Tombstone && rounds.Recent(stored)):
		return false
	case !machine.Includes(stored, h.version), h.version.Time.Millis() > s.options.Now().UnixMilli()+command.FutureMillis:
		return false // a version from the far future has been reset, or may have been in the other region
	case h.version.Time < joined && s.membership.members[s.options.Self].Draining():
		return false // before this region rejoined to drain, the other may have deleted without a tombstone
	case h.live, stored.Exists && stored.Version == h.version:
		return true
	}
	// No tombstone is collected that is newer than the start of the current GC round. Rounds
	// from before either region joined may be unknown to this partition.
	return h.version.Time >= max(hlc.FromMillis(rounds.Began[0]), joined, s.membership.joined(s.options.Remote).Time)
}

// scheduleRollbackCheck schedules a check on the current connection.
func (s *Sender) scheduleRollbackCheck(now time.Time) {
	s.reached, s.checkAt, s.checkBackoff = s.options.Link.Reached(), now, loop.Backoff{Min: minCheckBackoff, Max: maxCheckBackoff}
	c := &s.checkpoints
	c.unconfirmed, c.dueAt, c.backoff = true, now, loop.Backoff{Min: minCheckpointBackoff, Max: maxCheckpointBackoff}
}

// samplesPending reports whether the samples are still to be checked on the current connection.
func (s *Sender) samplesPending() bool { return !s.checkAt.IsZero() && s.acked.phase != Scan }

// rollbackCheckDue reports whether the current connection should be checked now.
func (s *Sender) rollbackCheckDue(now time.Time) bool {
	select {
	case <-s.reached:
		s.scheduleRollbackCheck(now)
	default:
	}
	return s.samplesPending() && !now.Before(s.checkAt)
}

// checkState returns how far the check is, including the delivery of what the region may have lost.
func (s *Sender) checkState() link.Check {
	switch p := s.acked; {
	case s.samplesPending() || s.checkpoints.pending():
		return link.CheckRunning
	case s.membership.rescans(p):
		return link.CheckRescanning
	case p.seq < s.guard.echoUntil:
		return link.CheckResending
	}
	return link.CheckPassed
}

// emptyShipment names the table and both members.
func (s *Sender) emptyShipment() *link.Shipment {
	return &link.Shipment{
		Table:        s.options.Global.ID,
		Source:       s.options.Partition.ID(),
		SourceJoined: s.membership.joined(s.options.Self),
		TargetJoined: s.membership.joined(s.options.Remote),
	}
}

// uncoveredSamples returns the samples that no checkpoint covers. The others could only raise a false
// alarm: if this region was restored, their keys may have been deleted and collected long ago.
func (s *Sender) uncoveredSamples() []sampledState {
	covered := decodeSamples(s.durable.held)
	return slices.DeleteFunc(decodeSamples(s.acked.held), func(h sampledState) bool {
		return s.guarded() && slices.ContainsFunc(covered, func(c sampledState) bool { return c.key == h.key && c.version == h.version })
	})
}

// checkRollback verifies that the region has the sampled states, and restarts its backfill if not.
func (s *Sender) checkRollback(ctx context.Context) error {
	states, rounds := s.emptyShipment(), s.options.Partition.Meta().GCRounds
	for _, h := range s.uncoveredSamples() {
		stored, err := s.options.Partition.Get([]byte(h.key))
		if err != nil {
			return fmt.Errorf("sender: read an item for the rollback check: %w", err)
		}
		if !s.mustHold(h, &stored, rounds) {
			continue
		}
		attributes, err := s.options.Table.DecodeKey([]byte(h.key))
		if err != nil {
			return fmt.Errorf("sender: decode a key for the rollback check: %w", err)
		}
		states.Add(link.State{Version: h.version, Tombstone: true, Item: item.Encode(attributes)})
	}
	if states.Count == 0 {
		s.checkAt = time.Time{}
		return nil
	}
	callCtx, cancel := context.WithTimeout(ctx, rollbackCheckTimeout)
	defer cancel()
	missing, err := s.options.Link.Recall(callCtx, states)
	if err != nil {
		s.checkAt = time.Now().Add(s.checkBackoff.Next())
		if s.guarded() { // checkpoints wait for this check, and the stored cursor for them
			s.checkpoints.failure = err.Error()
		}
		return nil
	}
	if missing > 0 {
		s.options.Logger.Warn("sender: the remote region has lost acknowledged writes and will be backfilled again", "lost", missing, "checked", states.Count)
		if err := s.reportRollback(ctx); err != nil {
			return err
		}
	}
	s.checkAt = time.Time{}
	return nil
}

// reportRollback has the remote replica backfilled again.
func (s *Sender) reportRollback(ctx context.Context) error {
	s.checkpoints.unconfirmed = true
	s.publish()
	if err := s.options.Forgot(ctx); err != nil {
		return fmt.Errorf("sender: request the backfill of a rolled-back region: %w", err)
	}
	s.guard = guard{}
	return s.restart(ctx)
}
