package trigger

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
)

const (
	// reloadInterval is how often mappings are reloaded without an announcement, which a crash can
	// prevent. Cursors are checked for an owner as often.
	reloadInterval = 30 * time.Second
	// reportInterval separates a node's writes of a mapping's results.
	reportInterval = 2 * time.Second
	// A node renews its problem after renewInterval. That of a dead node is ignored after problemLifetime.
	renewInterval   = time.Minute
	problemLifetime = 3 * renewInterval
)

func (p nodeProblem) expired(now time.Time) bool { return now.Sub(p.Renewed) > problemLifetime }

// watcher loads the mappings and reports their results. While there are neither mappings nor cursors,
// it reads only memory.
type watcher struct {
	*Service
	// marker is the catalog's at the last load.
	marker                uint64
	nextSweep, nextReport time.Time
	// orphans are the cursors that had no owner at the previous sweep.
	orphans map[cursorID]bool
	// abandoned says since when a mapping has been seen with a closed account and no table.
	abandoned map[string]time.Time
}

func (w *watcher) run(ctx context.Context) {
	var failures interruptions
	for warned := (time.Time{}); ctx.Err() == nil; {
		changed := w.opts.Node().Catalog().Changed()
		pause := reloadInterval
		if err := w.step(ctx); err != nil && ctx.Err() == nil {
			level := slog.LevelDebug
			if failures.add(err); failures.problem() != "" && time.Since(warned) >= logInterval {
				level, warned = slog.LevelWarn, time.Now()
			}
			w.opts.Logger.Log(ctx, level, "failed to load or update event source mappings, will retry", "error", err)
			pause = reportInterval
		}
		if w.marker != 0 {
			pause = reportInterval
		}
		loop.Wait(ctx, pause, changed)
	}
}

func (w *watcher) step(ctx context.Context) error {
	marker := w.opts.Node().Catalog().State().Region.Triggers
	sweep := !time.Now().Before(w.nextSweep)
	// A cursor is added after its mapping is stored, so the cursors are listed first.
	var cursors []cursorID
	if sweep {
		cursors = w.localCursors()
	}
	if marker != w.marker || sweep && (marker != 0 || len(cursors) > 0) {
		if err := w.load(ctx, marker); err != nil {
			return err
		}
	}
	if sweep {
		w.nextSweep = time.Now().Add(reloadInterval)
		w.removeOrphans(ctx, cursors)
		w.removeAbandoned(ctx)
	}
	if time.Now().Before(w.nextReport) {
		return nil
	}
	w.nextReport = time.Now().Add(reportInterval)
	for d, workers := range w.workersByMapping() {
		if err := w.report(ctx, d, workers); err != nil {
			return err
		}
	}
	return nil
}

// load reads the mappings. marker was read before.
func (w *watcher) load(ctx context.Context, marker uint64) error {
	records, err := w.list(ctx)
	if err != nil {
		return err
	}
	w.mu.Lock()
	old := w.mu.mappings
	w.mu.Unlock()
	loaded := map[string]*delivery{}
	for _, r := range records {
		d := old[r.UUID]
		if d == nil {
			d = newDelivery()
		}
		if err := d.update(r); err != nil {
			return err
		}
		loaded[r.UUID] = d
	}
	w.mu.Lock()
	w.mu.mappings, w.marker = loaded, marker
	w.mu.Unlock()
	loop.Signal(w.wake)
	switch {
	case len(records) > 0 && marker == 0: // the catalog was rolled back, or Create is about to do this
		return w.announce(ctx)
	case len(records) == 0 && marker != 0:
		return w.setMarker(ctx, func(current uint64) uint64 {
			if current == marker {
				return 0
			}
			return current
		})
	}
	return nil
}

// report stores this node's results for a mapping, if the record does not have them yet.
func (w *watcher) report(ctx context.Context, d *delivery, workers []*worker) error {
	text := d.problem(workers)
	self, now := w.opts.Node().ID(), w.now()
	lost, discarded, processed := d.lost.Load(), d.discarded.Load(), d.delivered.Load() > 0
	known := d.stored.Problems[self]
	if text == known.Text && (text == "" || now.Sub(known.Renewed) < renewInterval) &&
		lost == d.reportedLost && discarded == d.reportedDiscarded && (d.stored.Processed || !processed) {
		return nil
	}
	r, err := w.get(ctx, d.stored.UUID)
	if err == nil {
		r.Processed = r.Processed || processed
		r.Lost += lost - d.reportedLost
		r.Discarded += discarded - d.reportedDiscarded
		r.setProblem(self, text, now)
		_, err = w.opts.System.CompareAndPut(ctx, space, r.encode())
	}
	switch {
	case err == nil:
		d.stored, d.reportedLost, d.reportedDiscarded = r, lost, discarded
	case errors.Is(err, ErrNotFound), errors.Is(err, systable.ErrConflict):
		return nil // the next load or report follows soon
	}
	return err
}

func (r *record) setProblem(node cluster.NodeID, text string, now time.Time) {
	p := r.Problems[node]
	if p.Text != text {
		p = nodeProblem{Text: text, Since: now}
	}
	if p.Renewed = now; r.Problems == nil {
		r.Problems = map[cluster.NodeID]nodeProblem{}
	}
	r.Problems[node] = p
	maps.DeleteFunc(r.Problems, func(_ cluster.NodeID, p nodeProblem) bool { return p.Text == "" || p.expired(now) })
}
