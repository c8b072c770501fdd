package destination

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
)

const (
	// flushTimeout is how long a step waits for a backlog. During a cut-over, clients wait meanwhile.
	flushTimeout = 2 * time.Second
	// A kind that GivesUp does so after this long without progress: soon if it was asked to stop, and late
	// if only its table was deleted.
	disabledTimeout, deletedTimeout = 30 * time.Second, 15 * time.Minute
)

var errBacklog = errors.New("the backlog has not been sent yet")

// ending is the progress of a destination that is DISABLING, or whose table is deleted. A new leader starts over.
type ending struct {
	began, progressed time.Time
	// barrier is the time of the last change to deliver, or 0 until that is known.
	barrier int64
	// position changes whenever a partition that is behind makes progress.
	position uint64
	// deliveredMillis is a time up to which all changes are known to be delivered.
	deliveredMillis int64
}

// disable ends a destination once its backlog is delivered, which also releases a deleted table.
func (m *Manager) disable(ctx context.Context, t *catalog.Table, d catalog.Delivery, e *ending) error {
	if d.Status != catalog.KinesisEnabling {
		if err := m.drain(ctx, t, d, e); err != nil {
			return err
		}
	}
	err := m.Advance(ctx, t, d.ID, func(_ *catalog.Table, now *catalog.Delivery) error {
		now.Status, now.Placement, now.NextPlacement = catalog.KinesisDisabled, "", ""
		return nil
	})
	if err == nil {
		// After a failure the consumer is collected as unwanted. It sends nothing more either way.
		_ = m.env.Feed.Remove(ctx, t, m.Consumer(d.ID))
	}
	return err
}

// drain returns nil once the backlog is delivered, or is recorded as a gap.
func (m *Manager) drain(ctx context.Context, t *catalog.Table, d catalog.Delivery, e *ending) error {
	if e.began.IsZero() {
		*e = ending{began: time.Now(), progressed: time.Now(), deliveredMillis: d.EnabledMillis}
	}
	check, cancel := context.WithTimeout(ctx, stepTimeout/2) // the rest is for giving up
	defer cancel()
	lost, err := m.checkBacklog(check, t, d, e)
	timeout := deletedTimeout
	if d.Status == catalog.KinesisDisabling {
		timeout = disabledTimeout
	}
	if givesUp := err != nil && m.kind.GivesUp && time.Since(e.progressed) >= timeout; !lost && !givesUp {
		return err
	}
	return m.RecordGap(ctx, t, d, catalog.KinesisGap{FromMillis: e.deliveredMillis, UntilMillis: cmp.Or(e.barrier, m.nowMillis()), Reason: gapDisabled})
}

// checkBacklog returns errBacklog while a partition has more to send. lost says that a partition lacks the consumer.
func (m *Manager) checkBacklog(ctx context.Context, t *catalog.Table, d catalog.Delivery, e *ending) (lost bool, err error) {
	if e.barrier == 0 {
		if err := m.stopWrites(ctx, t, e); err != nil {
			return false, err
		}
		barrier, err := m.env.Feed.Barrier(ctx, t)
		if err != nil {
			return false, err
		}
		e.barrier = barrier
		m.flush(ctx, m.env.Feed.Client, t, d, barrier)
	}
	all, err := m.env.Feed.Status(ctx, t, m.Consumer(d.ID))
	if err != nil {
		return false, err
	}
	behind := slices.DeleteFunc(all, func(p feed.Status) bool {
		return p.Registered && (p.ResolvedMillis >= e.barrier || idle(p)) && !m.busy(p)
	})
	if len(behind) == 0 {
		return false, nil
	}
	var position uint64
	for _, p := range behind {
		position += p.Cursor.Seq
	}
	if e.deliveredMillis = deliveredUntil(behind, d); position != e.position {
		e.position, e.progressed = position, time.Now()
	}
	if slices.ContainsFunc(behind, func(p feed.Status) bool { return p.Registered }) {
		return false, errBacklog
	}
	return true, nil
}

// stopWrites returns nil once a deleted table takes no more writes in this region.
func (m *Manager) stopWrites(ctx context.Context, t *catalog.Table, e *ending) error {
	if t.Status != catalog.Deleting {
		return nil
	}
	at, err := m.env.Clusters().Locate(t)
	switch {
	case err != nil:
		return err
	case t.Local() || slices.Equal(at.Table.Strong.Regions, []string{m.env.Region}):
		return feed.FenceDeleted(ctx, at)
	case time.Since(e.began) < feed.ReplicaLinger:
		return errBacklog
	}
	return nil
}

// flush reports whether the changes up to a barrier were delivered within flushTimeout.
func (m *Manager) flush(ctx context.Context, journal *feed.Client, t *catalog.Table, d catalog.Delivery, barrier int64) bool {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	_, err := journal.Flush(ctx, t, m.Consumer(d.ID), barrier)
	return err == nil
}

func idle(p feed.Status) bool { return p.BacklogBytes == 0 && p.Gap == nil }

func (m *Manager) busy(p feed.Status) bool {
	return !p.Drained && m.kind.Busy != nil && m.kind.Busy(p.State)
}

// deliveredUntil returns the time up to which some partitions, at least one, have delivered all changes.
func deliveredUntil(all []feed.Status, d catalog.Delivery) int64 {
	last := slices.MinFunc(all, func(a, b feed.Status) int { return cmp.Compare(a.ResolvedMillis, b.ResolvedMillis) })
	return max(last.ResolvedMillis, d.EnabledMillis)
}
