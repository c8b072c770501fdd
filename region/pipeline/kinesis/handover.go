package kinesis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/hosted"
)

// handOverDrain is how long a cut-over waits for Kinesis. Clients wait meanwhile.
const handOverDrain = 2 * time.Second

const localPlacement = "local"

// placementOf names the cluster whose partitions serve a table that is not cutting over.
func placementOf(t *catalog.Table) string {
	if t.Local() {
		return localPlacement
	}
	return "strong/" + t.Strong.ID
}

// HandOver continues a table's destination in the partitions that are about to serve it. The old
// ones must be fenced, and the table must be CuttingOver. A backlog that Kinesis does not take at
// once becomes a gap. If HandOver fails, Run registers the consumer later and records a gap.
func (s *Service) HandOver(ctx context.Context, t *catalog.Table, from, to hosted.Located) error {
	// No destination becomes active during a cut-over, so this node's catalog is recent enough.
	latest, ok := s.catalog().State().TableByID(t.ID)
	if !ok {
		return nil
	}
	d, live := latest.LiveKinesis()
	if !live || d.Status == catalog.KinesisEnabling {
		return nil
	}
	if err := s.handOver(ctx, t, d, from, to); err != nil && !errors.Is(err, errSuperseded) {
		return fmt.Errorf("hand over the Kinesis destination: %w", err)
	}
	return nil
}

func (s *Service) handOver(ctx context.Context, t *catalog.Table, d catalog.KinesisDestination, from, to hosted.Located) error {
	old := s.env.Feed.At(from)
	final, err := old.Barrier(ctx, t)
	if err != nil {
		return err
	}
	if _, err := s.env.Feed.At(to).Register(ctx, t, registration(d, final)); err != nil {
		return err
	}
	if err := s.drain(ctx, old, t, d, handOverDrain, gapMoved); err != nil {
		return err
	}
	return s.advance(ctx, t, d.ID, func(now *catalog.Table, d *catalog.KinesisDestination) error {
		// A conversion gives up the old partitions, and a move makes the table local, before the first
		// write to the new ones. A deposed coordinator may have registered after that.
		if now.Local() || now.HandedOver() || now.Strong.ID != t.Strong.ID {
			return errSuperseded
		}
		if d.NextPlacement = placementOf(now); now.Moving() != nil {
			d.NextPlacement = localPlacement
		}
		return nil
	})
}

// verify registers the consumer where it is missing, and records a gap unless it has been there since
// the first write. The gap comes first, so that a crash cannot hide it.
func (s *Service) verify(ctx context.Context, t *catalog.Table, d catalog.KinesisDestination) error {
	all, err := s.env.Feed.Status(ctx, t, consumerName(d))
	if err != nil {
		return err
	}
	placement := placementOf(t)
	complete := !slices.ContainsFunc(all, func(p feed.Status) bool { return !p.Registered })
	if complete && d.Placement == placement {
		return nil
	}
	if !complete || d.NextPlacement != placement {
		if err := s.checkPlacement(ctx, t, d); err != nil {
			return err
		}
		gap := catalog.KinesisGap{FromMillis: d.EnabledMillis, UntilMillis: s.nowMillis(), Reason: gapMoved}
		if err := s.recordGap(ctx, t, d, gap); err != nil {
			return err
		}
		if gap.UntilMillis, err = s.env.Feed.Register(ctx, t, registration(d, 0)); err != nil {
			return err
		}
		if err := s.recordGap(ctx, t, d, gap); err != nil {
			return err
		}
	}
	return s.confirmPlacement(ctx, t, d)
}

// checkPlacement returns errSuperseded if t and d are out of date in a way that matters to a step.
func (s *Service) checkPlacement(ctx context.Context, t *catalog.Table, d catalog.KinesisDestination) error {
	if err := s.catalog().Refresh(ctx); err != nil {
		return err
	}
	if now, ok := s.catalog().State().TableByID(t.ID); !ok || !samePlacement(t, now, d) {
		return errSuperseded
	}
	return nil
}

func samePlacement(t, now *catalog.Table, d catalog.KinesisDestination) bool {
	current, _ := now.LiveKinesis()
	return !now.CuttingOver() && placementOf(now) == placementOf(t) &&
		current.ID == d.ID && current.Status == d.Status && current.Placement == d.Placement
}

// confirmPlacement records that the partitions of t have the consumer, which makes d active.
func (s *Service) confirmPlacement(ctx context.Context, t *catalog.Table, d catalog.KinesisDestination) error {
	return s.advance(ctx, t, d.ID, func(now *catalog.Table, current *catalog.KinesisDestination) error {
		if !samePlacement(t, now, d) {
			return errSuperseded
		}
		current.Status, current.Placement, current.NextPlacement = catalog.KinesisActive, placementOf(t), ""
		return nil
	})
}
