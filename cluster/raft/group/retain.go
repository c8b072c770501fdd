package group

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/storage"
)

// A follower that gets a snapshot needs every later entry, or it would need another snapshot. The
// leader keeps them during the transfer, and then until the follower has caught up.

const (
	// retainFactor times Tuning.TrailingBytes is the least that a retention may keep. It may also
	// keep as much as the partition holds: beyond that, a new snapshot is cheaper.
	retainFactor = 16
	// catchUpPoll is how often a follower is asked for its progress, and catchUpTimeout how long
	// it may make none.
	catchUpPoll    = time.Second
	catchUpTimeout = time.Minute
)

// errOutgrown is not retryable, so Raft starts again with a new snapshot.
var errOutgrown = storage.Errorf(storage.Internal, "the log has grown too much since the snapshot was taken")

// retention keeps the log from an index on. The store's mutex guards it.
type retention struct {
	index uint64
	// firstIndex and firstBytes are the snapshot's index, and snapshotStore.appliedBytes at that time.
	firstIndex, firstBytes uint64
	// cancel ends the transfer or the catch-up.
	cancel context.CancelCauseFunc
	// sent is how many bytes of the snapshot have been sent.
	sent   uint64
	pacing pacing
}

// bytes estimates the size of the retained entries, given the store's current counts.
func (r *retention) bytes(appliedIndex, appliedBytes uint64) uint64 {
	if appliedIndex <= r.index {
		return 0
	}
	share := float64(appliedIndex-r.index) / float64(appliedIndex-r.firstIndex)
	return uint64(share * float64(appliedBytes-r.firstBytes))
}

// oldestRetained returns the first index that a follower needs after its snapshot. It first ends
// the retentions that exceed the limit, which is low while the group's disks are nearly full.
func (g *Group) oldestRetained() (index uint64, ok bool) {
	return g.retainWithin(g.retentionLimit())
}

func (g *Group) retentionLimit() uint64 {
	limit := uint64(g.opts.Tuning.TrailingBytes)
	if g.AcceptsGrowth() {
		meta := g.opts.Machine.Meta()
		limit = max(retainFactor*limit, meta.EstimatedSize())
	}
	return limit
}

func (g *Group) retainWithin(limit uint64) (index uint64, ok bool) {
	s, meta := g.snapshots, g.opts.Machine.Meta()
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.mu.retained {
		if bytes := r.bytes(meta.AppliedIndex, s.appliedBytes.Load()); bytes > limit {
			g.opts.Logger.Warn("a follower is too slow to catch up from its snapshot and needs a new one; check --wal-mb, --snapshot-bandwidth, its disk and its network",
				"index", r.index, "logMiB", bytes>>20, "limitMiB", limit>>20)
			delete(s.mu.retained, r)
			r.cancel(errOutgrown)
			s.outgrown.Store(true)
		} else if !ok || r.index < index {
			index, ok = r.index, true
		}
	}
	return index, ok
}

// mayTruncate runs on Raft's snapshot goroutine, so it delays neither commits nor elections.
func (g *Group) mayTruncate(before uint64) bool {
	<-g.started
	g.oldestRetained() // ends the retentions that exceed their limit, whatever the answer
	return g.opts.MayTruncate == nil || g.opts.MayTruncate(g.ctx, g, before)
}

// Trailing returns Tuning.TrailingLogs and Tuning.TrailingBytes, or their defaults.
func (g *Group) Trailing() (entries uint64, bytes int64) {
	return g.opts.Tuning.TrailingLogs, int64(g.opts.Tuning.TrailingBytes)
}

// SendsSnapshot reports whether a follower has received part of a snapshot, or is catching up after
// one. Another leader would have to start over. A snapshot that the follower refuses does not count.
func (g *Group) SendsSnapshot() bool {
	s := g.snapshots
	s.mu.Lock()
	defer s.mu.Unlock()
	useful := len(s.mu.retained)
	for snap := range s.mu.open {
		if _, kept := s.mu.retained[&snap.retention]; kept && snap.Reached() == 0 {
			useful--
		}
	}
	return useful > 0
}

// Delivered keeps the log for the follower that has installed the snapshot, until it has caught up
// or stalls. lastIndex asks the follower for the end of its log. Call it before Release.
func (t *Transfer) Delivered(lastIndex func(context.Context) (uint64, error)) {
	g, s := t.group, t.group.snapshots
	ctx, cancel := context.WithCancelCause(g.ctx)
	s.mu.Lock()
	r := t.open.retention
	r.cancel = cancel
	s.mu.retained[&r] = struct{}{}
	s.mu.Unlock()
	g.wg.Go(func() {
		defer cancel(nil)
		g.awaitCatchUp(ctx, &r, lastIndex)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.mu.retained, &r)
	})
}

// awaitCatchUp advances a retention with its follower's log.
func (g *Group) awaitCatchUp(ctx context.Context, r *retention, lastIndex func(context.Context) (uint64, error)) {
	ticker := time.NewTicker(catchUpPoll)
	defer ticker.Stop()
	for advanced := time.Now(); g.IsLeader(); {
		target := g.opts.Machine.Meta().AppliedIndex
		asking, cancel := context.WithTimeout(ctx, catchUpTimeout)
		last, err := lastIndex(asking)
		cancel()
		switch {
		case err == nil && last >= target:
			g.snapshots.outgrown.Store(false)
			return
		case err == nil && last > r.index:
			advanced = time.Now()
			g.snapshots.mu.Lock()
			r.index = last
			g.snapshots.mu.Unlock()
		case time.Since(advanced) >= catchUpTimeout:
			g.opts.Logger.Warn("a follower has stalled after its snapshot; the log is no longer kept for it", "index", r.index, "error", err)
			return
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}
