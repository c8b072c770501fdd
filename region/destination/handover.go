package destination

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/replication/strong"
)

const localPlacement = "local"

// placementOf names the cluster whose partitions serve a table that is not cutting over.
func placementOf(t *catalog.Table) string {
	if t.Local() {
		return localPlacement
	}
	return "strong/" + t.Strong.ID
}

// CatchUp fails unless a table's destinations send the changes made so far in the time that HandOver gives them.
func (m *Manager) CatchUp(ctx context.Context, t *catalog.Table) error {
	return errors.Join(loop.Map(m.live(t), func(d catalog.Delivery) error {
		if d.Status == catalog.KinesisEnabling {
			return nil
		}
		barrier, err := m.env.Feed.Barrier(ctx, t)
		if err != nil {
			return fmt.Errorf("%w, or the table's partitions do not answer: %w", strong.ErrBacklog, err)
		}
		_, err = m.awaitSent(ctx, m.env.Feed.Client, t, d, barrier)
		return err
	})...)
}

// HandOver continues a table's destinations in the partitions that are about to serve it. The old
// ones must be fenced, and the table must be CuttingOver. Every error is a strong.ErrBacklog, so the
// old partitions stay in use and keep what they have not sent.
func (m *Manager) HandOver(ctx context.Context, t *catalog.Table, from, to hosted.Located) error {
	// No destination becomes active during a cut-over, so this node's catalog is recent enough.
	latest, ok := m.catalog().State().TableByID(t.ID)
	if !ok {
		return nil
	}
	return errors.Join(loop.Map(m.live(latest), func(d catalog.Delivery) error {
		if d.Status == catalog.KinesisEnabling {
			return nil
		}
		switch err := m.handOver(ctx, t, latest, d, from, to); {
		case err == nil, errors.Is(err, ErrSuperseded):
			return nil
		case errors.Is(err, strong.ErrBacklog):
			return err
		default:
			return notHandedOver{fmt.Errorf("hand over the %s destination: %w", m.kind.Title, err)}
		}
	})...)
}

// notHandedOver is a strong.ErrBacklog that does not blame the destination.
type notHandedOver struct{ error }

func (e notHandedOver) Unwrap() []error { return []error{e.error, strong.ErrBacklog} }

func (m *Manager) handOver(ctx context.Context, t, latest *catalog.Table, d catalog.Delivery, from, to hosted.Located) error {
	old := m.env.Feed.At(from)
	final, err := old.Barrier(ctx, t)
	if err != nil {
		return err
	}
	if _, err := m.env.Feed.At(to).Register(ctx, t, m.registration(latest, d, final)); err != nil {
		return err
	}
	lost, err := m.awaitSent(ctx, old, latest, d, final)
	if err == nil && lost {
		err = m.RecordGap(ctx, latest, d, catalog.KinesisGap{FromMillis: d.EnabledMillis, UntilMillis: final, Reason: gapMoved})
	}
	if err != nil {
		return err
	}
	return m.Advance(ctx, t, d.ID, func(now *catalog.Table, d *catalog.Delivery) error {
		// A conversion gives up the old partitions, and a move makes the table local, before the first
		// write to the new ones. A deposed coordinator may have registered after that.
		if now.Local() || now.HandedOver() || now.Strong.ID != t.Strong.ID {
			return ErrSuperseded
		}
		if d.NextPlacement = placementOf(now); now.Moving() != nil {
			d.NextPlacement = localPlacement
		}
		return nil
	})
}

// awaitSent fails with strong.ErrBacklog unless the changes up to a barrier are delivered within flushTimeout.
// lost says that a partition lacks the consumer, as after a forced recovery, so that waiting would not help it.
func (m *Manager) awaitSent(ctx context.Context, journal *feed.Client, t *catalog.Table, d catalog.Delivery, barrier int64) (lost bool, err error) {
	if m.flush(ctx, journal, t, d, barrier) {
		return false, nil
	}
	all, err := journal.Status(ctx, t, m.Consumer(d.ID))
	if err != nil {
		return false, fmt.Errorf("%w, or the table's partitions do not answer: %w", strong.ErrBacklog, err)
	}
	if slices.ContainsFunc(all, func(p feed.Status) bool { return p.Registered && p.ResolvedMillis < barrier && (!idle(p) || m.busy(p)) }) {
		return false, fmt.Errorf("%w: let the %s destination catch up, or %s", strong.ErrBacklog, m.kind.Title, m.kind.Waiver(t, d.ID))
	}
	return slices.ContainsFunc(all, func(p feed.Status) bool { return !p.Registered }), nil
}

// verify registers the consumer where it is missing, and records a gap unless it has been there since
// the first write. The gap comes first, so that a crash cannot hide it.
func (m *Manager) verify(ctx context.Context, t *catalog.Table, d catalog.Delivery) error {
	all, err := m.env.Feed.Status(ctx, t, m.Consumer(d.ID))
	if err != nil {
		return err
	}
	placement := placementOf(t)
	complete := !slices.ContainsFunc(all, func(p feed.Status) bool { return !p.Registered })
	if complete && d.Placement == placement {
		return nil
	}
	if !complete || d.NextPlacement != placement {
		if err := m.checkPlacement(ctx, t, d); err != nil {
			return err
		}
		gap := catalog.KinesisGap{FromMillis: d.EnabledMillis, UntilMillis: m.nowMillis(), Reason: gapMoved}
		if err := m.RecordGap(ctx, t, d, gap); err != nil {
			return err
		}
		if gap.UntilMillis, err = m.env.Feed.Register(ctx, t, m.registration(t, d, 0)); err != nil {
			return err
		}
		if err := m.RecordGap(ctx, t, d, gap); err != nil {
			return err
		}
	}
	return m.confirmPlacement(ctx, t, d)
}

// checkPlacement returns ErrSuperseded if t and d are out of date in a way that matters to a step.
func (m *Manager) checkPlacement(ctx context.Context, t *catalog.Table, d catalog.Delivery) error {
	if err := m.catalog().Refresh(ctx); err != nil {
		return err
	}
	if now, ok := m.catalog().State().TableByID(t.ID); !ok || !m.samePlacement(t, now, d) {
		return ErrSuperseded
	}
	return nil
}

func (m *Manager) samePlacement(t, now *catalog.Table, d catalog.Delivery) bool {
	current, _ := m.find(now, d.ID)
	return !now.CuttingOver() && placementOf(now) == placementOf(t) &&
		current.ID == d.ID && current.Status == d.Status && current.Placement == d.Placement
}

// confirmPlacement records that the partitions of t have the consumer, which makes d active.
func (m *Manager) confirmPlacement(ctx context.Context, t *catalog.Table, d catalog.Delivery) error {
	return m.Advance(ctx, t, d.ID, func(now *catalog.Table, current *catalog.Delivery) error {
		if !m.samePlacement(t, now, d) {
			return ErrSuperseded
		}
		current.Status, current.Placement, current.NextPlacement = catalog.KinesisActive, placementOf(t), ""
		return nil
	})
}
