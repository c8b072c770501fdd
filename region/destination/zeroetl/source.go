package zeroetl

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

const (
	// An archive is reported as the cause of the lag once it trails by staleMargin more than a healthy one can.
	staleMargin = 30 * time.Second
	// maxArchiveLag exceeds that age for every upload interval.
	maxArchiveLag = 3*objstore.MaxPITRInterval + time.Minute
)

// errNoManifest says that an archive is too new to have a manifest.
var errNoManifest = errors.New("the archive has no manifest yet")

// readSource reads the manifest of the source's archive. final says that the table was deleted and
// that the manifest will not grow.
func (r *runner) readSource(ctx context.Context) (final bool, err error) {
	r.stale = nil
	if r.backups.Archive() == nil {
		return false, objstore.ErrNotConfigured
	}
	state, err := r.catalog(ctx)
	if err != nil {
		return false, err
	}
	// A new table of the same name is not followed: the creator was authorized for the old one.
	t, ok := state.Stored(r.integration.TableID)
	if !ok || t.PITR == nil && (t.Status == catalog.Deleting || t != state.Tables[t.Name]) {
		return true, r.readFinalManifest(ctx)
	}
	if err := r.checkArchived(t); err != nil {
		return false, err
	}
	r.status.Archive = r.archiveOf(t)
	err = r.poll(ctx)
	if errors.Is(err, archive.ErrNotFound) && r.now().Sub(time.UnixMilli(t.PITR.SinceMillis)) < 3*r.env.Stores.PITRInterval()+staleMargin {
		return false, errNoManifest
	} else if err != nil {
		return false, fmt.Errorf("read the point-in-time archive: %w", err)
	}
	if r.isStale(r.now()) {
		r.stale = fmt.Errorf("the point-in-time archive ends at %s: see roundtable status", time.UnixMilli(r.manifest.Resolved).UTC().Format(time.RFC3339))
	}
	return false, r.checkConfirmed()
}

// isStale reports whether the manifest trails a time by more than a healthy archive can.
func (r *runner) isStale(at time.Time) bool {
	return at.Sub(time.UnixMilli(r.manifest.Resolved)) > r.manifest.MaxLag()+staleMargin
}

// poll updates the manifest, unless the one that the runner has will do.
func (r *runner) poll(ctx context.Context) (err error) {
	old, began := r.manifest, time.Now()
	switch {
	case old == nil || old.Dir != r.status.Archive:
		r.manifest, err = r.backups.Archive().ReadManifest(ctx, r.status.Archive)
	case !r.needsPoll():
		return nil
	default:
		if r.manifest, err = r.backups.Archive().RefreshManifest(ctx, old); err == nil && r.manifest.Resolved > old.Resolved {
			r.unchanged = r.polled
		}
	}
	r.polled = began
	return err
}

// needsPoll reports whether a newer manifest may exist and would be of use. Each read is billed.
func (r *runner) needsPoll() bool {
	// The slack covers the jitter of steps, and a refresh that becomes due during this one.
	const slack = roundInterval / 2
	soon, period := r.now().Add(slack), r.manifest.Interval()-slack
	switch {
	case r.isStale(soon), r.manifest.Move() != "", time.Duration(r.configured.Load()) != r.interval:
		return true
	case r.retries.paused(soon, r.interval):
		return false
	case r.state.Load != "": // the job has its own source
		return time.Since(r.polled) >= period
	case r.status.State != Active: // a load awaits a snapshot
		return true
	case r.interval > 0 && (r.due || !soon.Before(r.status.NextRefresh)):
		return true
	case r.interval > 0 && r.pending: // the watermark cannot advance before the refresh
		return false
	}
	return time.Since(r.unchanged) >= period // the next update cannot come earlier
}

// checkConfirmed keeps a copy of the region from overwriting the original's target with its own writes.
func (r *runner) checkConfirmed() error {
	if r.manifest.Move() == "" {
		return nil
	}
	return errors.New("the region has moved and may be a copy: if it is the original, run roundtable backup confirm-move")
}

// readFinalManifest reads the archive of a deleted table, which has its last writes and is kept as
// its system backup.
func (r *runner) readFinalManifest(ctx context.Context) (err error) {
	if r.status.State == Stopped {
		return r.stop()
	}
	if r.manifest, err = r.backups.Archive().ReadManifest(ctx, r.status.Archive); errors.Is(err, archive.ErrNotFound) {
		return r.stop()
	} else if err != nil {
		return fmt.Errorf("read the archive of the deleted table: %w", err)
	}
	return r.checkConfirmed()
}

// exhausted reports whether the warehouse is known to have all that the manifest offers.
func (r *runner) exhausted(ctx context.Context) bool {
	if r.checked.IsZero() || r.state.Load != "" && r.loadSource() != nil {
		return false
	}
	p, err := r.nextPeriod(ctx, r.roundBytes)
	return err == nil && p.bytes == 0 && (p.reload == "" || r.loadSource() == nil)
}

func (r *runner) stop() error {
	r.status.State = Stopped
	return fmt.Errorf("table %s was deleted; the target stays at its watermark. "+
		"To copy a new table into it, delete the integration and create it with --reuse-target", r.integration.Table)
}
