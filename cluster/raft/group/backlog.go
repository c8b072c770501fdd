package group

import (
	"time"

	"github.com/roundtabledb/roundtable/storage/command"
)

// The backlog is the log that a leader retains for followers that are receiving a snapshot or catching up
// after one. Dropping it restarts the snapshot, which a busy partition would then never finish. So writes
// may use half of an allowance freely. They get the other half in step with the transfer, and then half of
// what the follower appends.

// pacingTimeout is how long writes wait for a follower that makes no progress.
const pacingTimeout = 5 * time.Second

var errPaced = overloaded(
	"writes to this partition are slowed until a node has caught up from a snapshot; an operator can raise --wal-mb or --snapshot-bandwidth")

// pacing is the part of a retention that PaceWrites maintains.
type pacing struct {
	// limit is the snapshotStore.appliedBytes up to which writes are accepted.
	limit uint64
	// sent and appended are the follower's progress in bytes, as of advanced.
	sent, appended uint64
	index          uint64
	advanced       time.Time
	logged         bool
}

// Sent records the progress of a transfer.
func (t *Transfer) Sent(bytes int) {
	s := t.group.snapshots
	s.mu.Lock()
	defer s.mu.Unlock()
	t.open.retention.sent += uint64(bytes)
}

// Backlog estimates the size of the backlog. ok is true while a follower has received some of a snapshot, and
// until PaceWrites has lifted its limit.
func (g *Group) Backlog() (bytes uint64, ok bool) {
	s := g.snapshots
	s.mu.Lock()
	defer s.mu.Unlock()
	ok = s.writeLimit.Load() != 0
	for r := range s.mu.retained {
		if r.sent > 0 {
			bytes, ok = max(bytes, r.bytes(g.opts.Machine.Meta().AppliedIndex, s.appliedBytes.Load())), true
		}
	}
	return bytes, ok
}

// PaceWrites limits writes so that the backlog stays within an allowance, and reports whether they have
// reached that limit. Call it every second while Backlog reports one.
func (g *Group) PaceWrites(allowance uint64) bool {
	s, meta, size := g.snapshots, g.opts.Machine.Meta(), g.snapshotSize()
	if s.outgrown.Load() {
		allowance = min(allowance, g.retentionLimit()*3/4)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	applied, limit := s.appliedBytes.Load(), uint64(0)
	for r := range s.mu.retained {
		if r.sent == 0 {
			continue
		}
		p := &r.pacing
		if p.sent == 0 && r.bytes(meta.AppliedIndex, applied) > allowance*3/4 {
			// The snapshot has waited too long for its turn. Restarting it now costs little.
			delete(s.mu.retained, r)
			r.cancel(errOutgrown)
			continue
		}
		if time.Since(p.advanced) > pacingTimeout { // writes were not limited, and need not make up for it
			p.limit = max(p.limit, applied, r.firstBytes+allowance/2)
		}
		if r.sent > p.sent || r.index > p.index {
			appended := max(p.appended, applied-r.firstBytes-r.bytes(meta.AppliedIndex, applied))
			transferred := progress(r.sent, size) - progress(p.sent, size)
			p.limit += uint64(transferred*float64(allowance/2)) + (appended-p.appended)/2
			p.sent, p.appended, p.index, p.advanced = r.sent, appended, r.index, time.Now()
		}
		if time.Since(p.advanced) <= pacingTimeout && (limit == 0 || p.limit < limit) {
			limit = p.limit
		}
		if !p.logged && s.refused.Load() {
			p.logged = true
			g.opts.Logger.Warn("slowing the writes of a partition until a follower has caught up from its snapshot; raise --wal-mb or --snapshot-bandwidth",
				"allowanceMiB", allowance>>20)
		}
	}
	s.mergeHeadroom.Store(allowance / 8)
	s.writeLimit.Store(limit)
	return s.refused.Swap(false)
}

// snapshotSize estimates a snapshot.
func (g *Group) snapshotSize() uint64 {
	meta := g.opts.Machine.Meta()
	return max(1, meta.EstimatedSize()+g.JournalBytes())
}

// JournalBytes estimates what the change journal adds to a snapshot. It can far exceed the items
// while a consumer is unreachable.
func (g *Group) JournalBytes() uint64 {
	var bytes int64
	if j := g.opts.Machine.Journal(); j != nil {
		for i := range j.Consumers {
			bytes = max(bytes, j.Backlog(&j.Consumers[i]))
		}
	}
	return uint64(bytes)
}

// progress is the fraction of a snapshot that has been sent. It stays below 1.5 however low the estimated size is.
func progress(sent, size uint64) float64 {
	fraction := float64(sent) / float64(size)
	if fraction > 1 {
		return 1.5 - 0.5/fraction
	}
	return fraction
}

// checkPace refuses a command that adds data beyond the limit of PaceWrites. Queued commands count, or a
// burst could exceed the whole allowance.
func (g *Group) checkPace(cmd []byte) error {
	s := g.snapshots
	limit := s.writeLimit.Load()
	if limit != 0 && command.KindOf(cmd) == command.Merge {
		limit += s.mergeHeadroom.Load()
	}
	if limit == 0 || s.appliedBytes.Load()+g.queue.bytes() <= limit || !grows(cmd) {
		return nil
	}
	s.refused.Store(true)
	return errPaced
}

// DropBacklog restarts the snapshots whose backlog exceeds a limit.
func (g *Group) DropBacklog(limit uint64) { g.retainWithin(limit) }

// DropWaitingSnapshots restarts the snapshots before an index of which nothing has been sent.
func (g *Group) DropWaitingSnapshots(before uint64) {
	s := g.snapshots
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.mu.retained {
		if r.sent == 0 && r.index < before {
			delete(s.mu.retained, r)
			r.cancel(errOutgrown)
		}
	}
}

// Durable returns the highest index given to SetDurable.
func (g *Group) Durable() uint64 { return g.log.durable.Load() }

// FirstNeeded returns the index before which entries may be deleted without Raft's knowledge.
func (g *Group) FirstNeeded() uint64 { return g.log.firstNeeded() }
