package zeroetl

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	// A node runs maxRounds of any size for one warehouse. So that slow or hanging ones do not block
	// other integrations, it also runs maxSmallRounds of up to smallRoundBytes, which need little memory.
	maxRounds, maxSmallRounds, smallRoundBytes = 2, 6, 2 << 20
	// An integration without progress is failing after stallAfter, or stallLoadAfter during a load,
	// which has to wait for a snapshot and to build indexes.
	stallAfter, stallLoadAfter = time.Minute, 15 * time.Minute
)

// roundSlots limits the memory and connections of a node's rounds for one warehouse.
type roundSlots struct{ large, small chan struct{} }

func newRoundSlots() roundSlots {
	return roundSlots{make(chan struct{}, maxRounds), make(chan struct{}, maxSmallRounds)}
}

// acquire waits for a slot, and returns the size of the round that it allows. release is idempotent.
func (s roundSlots) acquire(ctx context.Context) (limit int64, release func(), err error) {
	taken, limit := s.large, int64(maxRoundBytes)
	select {
	case s.large <- struct{}{}:
	default:
		select {
		case s.large <- struct{}{}:
		case s.small <- struct{}{}:
			taken, limit = s.small, smallRoundBytes
		case <-ctx.Done():
			return 0, nil, ctx.Err()
		}
	}
	return limit, sync.OnceFunc(func() { <-taken }), nil
}

// watchdog judges a runner by its progress, because one that hangs reports no error.
type watchdog struct {
	last   Status
	since  time.Time
	logged bool
}

// status returns the runner's last report, marked as failing if it has not advanced for too long.
func (w *watchdog) status(r *runner) *Status {
	s := *r.reported.Load()
	interval := time.Duration(r.configured.Load())
	// A runner that has all that the archive offers moves NextRefresh, however seldom the archive advances.
	waiting := s.State == Active && (!s.NextRefresh.Equal(w.last.NextRefresh) || interval > 0 && r.now().Before(s.NextRefresh))
	if waiting || s.State != w.last.State || !s.Watermark.Equal(w.last.Watermark) || s.Progress != w.last.Progress {
		*w = watchdog{last: s, since: time.Now()}
	}
	limit, watched := map[State]time.Duration{Active: max(stallAfter, refreshTime(interval)), Loading: stallLoadAfter, Reloading: stallLoadAfter}[s.State]
	if stalled := time.Since(w.since); watched && stalled >= limit && !s.Failing {
		s.fail(r.now(), fmt.Errorf("no progress for %v: waiting for %s", stalled.Round(time.Second), r.awaits.Load()))
		if !w.logged {
			w.logged = true
			r.env.Logger.Warn("integration has stalled", "integration", r.integration.Name, "error", s.LastError)
		}
	}
	return &s
}
