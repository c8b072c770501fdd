package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// recoverTimeline is for an archiver that takes over an archive whose manifest is lost. If the
// manifest cannot be rebuilt, it gives the table a new archive, which ends this archiver.
// See "A lost manifest" in docs/design/backups.md.
func (a *archiver) recoverTimeline(ctx context.Context, t *catalog.Table, sum *summary, loss error) (*timeline, error) {
	// Without an intent, the directory may have become a system backup.
	if sum.Intent.Epoch == 0 {
		return nil, fmt.Errorf("the archive's manifest is lost; check --object-store, or disable and enable PITR to start a new one: %w", loss)
	}
	loss = fmt.Errorf("the archive's manifest is lost: %w", loss)
	// Without a manifest, only the location and the presence counter tell a copy from the original.
	if err := cmp.Or(a.owner.mayWrite(ctx), a.location.checkLocation(ctx), a.presence.mayDelete(ctx)); err != nil {
		return nil, fmt.Errorf("%w; %w", loss, err)
	}
	switch l, err := a.rebuildTimeline(ctx, t, sum); {
	case err != nil:
		return nil, fmt.Errorf("%w; rebuild it: %w", loss, err)
	case l != nil:
		a.env.Logger.Warn("rebuilding a lost manifest from an earlier version", "table", t.Name, "error", loss)
		return l, nil
	}
	if a.lostSince.IsZero() {
		a.verifier.suspect(ctx, a.dir, "") // the cause may be a lost key, which other archives need too
	}
	// The wait lets another node put back a lost archive key, or a copy of the region show itself.
	if a.lostSince = cmp.Or(a.lostSince, time.Now()); time.Since(a.lostSince) < settleTime || !serving(t) {
		return nil, loss
	}
	return nil, cmp.Or(a.replaceArchive(ctx, t, loss), loss)
}

// rebuildTimeline extends an earlier manifest with the partitions' progress. It returns nil unless
// that yields all of the lost manifest's history, because collection would delete the rest.
func (a *archiver) rebuildTimeline(ctx context.Context, t *catalog.Table, sum *summary) (*timeline, error) {
	m, err := a.archive.ReadSurvivingManifest(ctx, a.dir)
	if err != nil {
		return nil, ignore(err, archive.ErrNotFound)
	}
	l, err := timelineOf(m)
	if err != nil || !l.usable() || l.state.Generation != sum.Generation {
		return nil, err
	}
	switch _, adopted, err := a.captures.catchUp(ctx, t, l); {
	case errors.As(err, new(*brokenError)):
		return nil, nil
	case !adopted:
		return nil, cmp.Or(err, ErrNotReady)
	}
	l.expire(sum.Earliest) // older objects may have been collected
	return l, nil
}

// replaceArchive starts a new archive. The old one stays unchanged for the recovery period, so it
// can be restored by name if its manifest or key is put back.
func (a *archiver) replaceArchive(ctx context.Context, t *catalog.Table, loss error) error {
	next, err := a.newArchive(ctx, t, t.PITR.Days)
	if err != nil {
		return err
	}
	var old capture
	err = a.summaries.update(ctx, a.dir.Name, func(sum *summary) error {
		sum.Changed, old = a.now().Add(time.Duration(t.PITR.Days)*day), sum.capture
		return nil
	})
	if err != nil {
		return err
	}
	// The change of the catalog cancels ctx.
	return within(context.WithoutCancel(ctx), probeTimeout, func(ctx context.Context) error {
		if _, err := a.replacePITR(ctx, a.dir, next); err != nil {
			return err
		}
		a.verifier.losses.Add(1)
		a.env.Logger.Error("started a new archive for point-in-time recovery; earlier times cannot be restored",
			"table", t.Name, "old_archive", a.dir.Name, "error", loss)
		defer a.captures.unregister(ctx, t, old)
		return a.summaries.update(ctx, a.dir.Name, func(sum *summary) error {
			sum.Disabled = true
			return nil
		})
	})
}
