package archiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/journal"
)

var errTakenOver = errors.New("another node has taken over the move")

// CatchUp returns once all backups of a table have uploaded the changes made so far.
func (s *Service) CatchUp(ctx context.Context, t *catalog.Table) error {
	at, err := s.env.Clusters().Locate(t)
	if err != nil {
		return err
	}
	return s.captures.drain(ctx, t, at, func(capture, int64) error { return nil })
}

// HandOver continues a table's captures in the partitions that are about to serve it. The old ones
// must be fenced, and the table must be CuttingOver. A capture that fails here gets a gap.
func (s *Service) HandOver(ctx context.Context, t *catalog.Table, from, to hosted.Located) error {
	if !s.env.System.Exists() {
		return nil
	}
	return s.captures.drain(ctx, t, from, func(c capture, final int64) error { return s.captures.handOver(ctx, t, c, final, from, to) })
}

// drain flushes each capture up to a barrier, and then calls next for it.
func (m *captureManager) drain(ctx context.Context, t *catalog.Table, at hosted.Located, next func(c capture, barrier int64) error) error {
	journal := m.feed.At(at)
	consumers, err := journal.Consumers(ctx, t)
	if err != nil || len(consumers) == 0 {
		return err
	}
	barrier, err := journal.Barrier(ctx, t)
	if err != nil {
		return err
	}
	errs := make([]error, len(consumers))
	var wg sync.WaitGroup
	for i, name := range consumers {
		c, ok := parseConsumer(t.ID, name)
		if !ok {
			continue
		}
		wg.Go(func() {
			if _, err := journal.Flush(ctx, t, name, barrier); err != nil {
				errs[i] = ignore(fmt.Errorf("wait for changes to reach the object store: %w", err), feed.ErrNotRegistered)
				return
			}
			errs[i] = next(c, barrier)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// handOver saves a capture's progress up to a final time, and registers it in the new partitions.
//
// The cut-over does not wait for a handover that fails, and a deposed coordinator may still be
// running one. A registration can thus arrive after writes, so it counts only once it is confirmed.
func (m *captureManager) handOver(ctx context.Context, t *catalog.Table, c capture, final int64, from, to hosted.Located) error {
	p, err := m.progressAt(ctx, from, c, nil)
	if err != nil {
		return err
	}
	c.Dir, p.Resolved = p.dir, final
	// After the cut-over, the final time may have passed writes to the new partitions.
	if err := m.checkCutOverPending(ctx, t); err != nil {
		return err
	}
	earlier := len(p.former)
	if err := m.saveHandover(ctx, c, earlier, p.uploaded); err != nil {
		return err
	}
	state := sinkState{Moves: earlier + 1, CutOver: pendingCutOver(t)}
	if _, err := m.registerAt(ctx, to, c, state, feed.Registration{OldImages: p.oldImages, AfterMillis: final}); err != nil {
		return err
	}
	if err := m.checkCutOverPending(ctx, t); err != nil {
		return err
	}
	return m.handovers.update(ctx, c.consumer(), func(h *handovers) error {
		if len(h.Former) != state.Moves {
			return errTakenOver
		}
		h.Former[earlier].Confirmed = state.CutOver
		return nil
	})
}

// pendingCutOver identifies an attempt to convert or move a table. It is empty from the step that
// lets the new partitions take writes: a conversion gives up the old ones, and a move makes the table local.
func pendingCutOver(t *catalog.Table) string {
	if t.Local() || t.HandedOver() {
		return ""
	}
	return fmt.Sprint(t.Strong.ID, "/", t.Partitions[0].Group)
}

// checkCutOverPending fails unless the latest catalog still awaits the same cut-over as t.
func (m *captureManager) checkCutOverPending(ctx context.Context, t *catalog.Table) error {
	latest, err := m.tableByID(ctx, t.ID)
	if err != nil {
		return err
	}
	if pendingCutOver(latest) != pendingCutOver(t) {
		return errTakenOver
	}
	return nil
}

// formerPartitions returns the sets of partitions that precede the one with a state.
func (m *captureManager) formerPartitions(ctx context.Context, c capture, state *sinkState, seen []journal.Position) ([]uploaded, error) {
	if state.Moves == 0 {
		return nil, nil
	}
	h, err := m.handovers.get(ctx, c.consumer())
	if errors.Is(err, ErrNotFound) || err == nil && len(h.Former) < state.Moves {
		return nil, errLostHandover
	} else if err != nil {
		return nil, err
	}
	if h.Former[state.Moves-1].Confirmed != state.CutOver {
		return nil, m.lostRegistration(ctx, c, seen)
	}
	return m.loadHandovers(ctx, c, h.Former[:state.Moves])
}

// atPartitions calls f with the partitions of a table, and again if they were being replaced
// meanwhile. After a handover the old partitions accept consumers that nobody continues, and their
// resolved time passes the first writes to the new ones.
func (m *captureManager) atPartitions(ctx context.Context, t *catalog.Table, f func(hosted.Located) error) error {
	for {
		if t.CuttingOver() {
			if !loop.Wait(ctx, time.Second, m.catalog().Changed()) {
				return storage.Errorf(storage.Unavailable, "table %s is switching to other partitions: %w", t.Name, ctx.Err())
			}
		}
		at, err := m.clusters().Locate(t)
		if err == nil && !t.CuttingOver() {
			err = f(at)
		}
		if err != nil && ctx.Err() != nil {
			return err
		}
		latest, lookupErr := m.tableByID(ctx, t.ID)
		if lookupErr != nil {
			return lookupErr
		}
		if !t.CuttingOver() && !latest.CuttingOver() && samePartitions(t, latest) {
			return err
		}
		t = latest
	}
}

func samePartitions(a, b *catalog.Table) bool {
	if !a.Local() || !b.Local() {
		return a.Local() == b.Local() && a.Strong.ID == b.Strong.ID
	}
	return slices.EqualFunc(a.Partitions, b.Partitions, func(p, q *catalog.Partition) bool { return p.Group == q.Group })
}
