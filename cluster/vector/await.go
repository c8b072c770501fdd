package vector

import (
	"cmp"
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// A search waits at most queueWait for at most queueWaitKeys queued changes. Behind a longer
	// queue, waiting would only add to the overload.
	queueWait     = time.Second
	queueWaitKeys = 2048
	// passPoll is how often a search that waits for a pass looks again.
	passPoll = 10 * time.Millisecond
)

// awaitQueue returns an index, or nil, once it has the changes that were queued at the call.
func (s *Service) awaitQueue(ctx context.Context, id indexID) *derived {
	s.mu.Lock()
	x := s.mu.indexes[id]
	var last *batch
	if x != nil && s.mu.started {
		if keys, lag := x.backlogLocked(); keys > 0 && keys <= queueWaitKeys && lag < queueWait {
			last = cmp.Or(x.queue, x.working)
		}
	}
	s.mu.Unlock()
	if last != nil {
		loop.Wait(ctx, queueWait, last.done)
	}
	return x
}

// awaitWrites is awaitQueue for Options.AwaitWrites. It waits however far the index lags, and returns
// the applied index that each part must have reached. It does not wait for a backfill.
func (s *Service) awaitWrites(ctx context.Context, id indexID) (*derived, map[*part]uint64, error) {
	wanted := map[*part]uint64{}
	for {
		s.mu.Lock()
		x, behind := s.mu.indexes[id], false
		var done chan struct{}
		if x != nil {
			for _, p := range x.parts {
				// A part that appears later may have taken over the queued keys of a parent.
				wanted[p] = cmp.Or(wanted[p], p.peer.applied)
				behind = behind || p.built && p.indexed() < wanted[p]
			}
			if b := cmp.Or(x.working, x.queue); b != nil {
				done = b.done
			}
		}
		s.mu.Unlock()
		if !behind {
			return x, wanted, nil
		}
		if loop.Wait(ctx, passPoll, done); ctx.Err() != nil {
			return nil, nil, storage.Errorf(storage.Unavailable, "the index is still catching up with recent writes: %w", ctx.Err())
		}
	}
}
