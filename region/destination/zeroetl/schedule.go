package zeroetl

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
)

const (
	// sweepInterval is the period at which a runner looks for staged files that were left behind.
	sweepInterval, sweepTimeout = 10 * time.Minute, 30 * time.Second
	// abandonedAfter is the age from which a staged file belongs to no running step of a load.
	abandonedAfter = time.Hour
)

// resume takes the warehouse's state from the record, so that a restart or a takeover needs no
// connection. The runner reads the real state before it changes anything.
func (r *runner) resume() {
	s := &r.status
	if r.interval == 0 {
		return
	}
	if s.State == Active && s.Stored.Archive != "" {
		r.state, r.checked = sqldb.State{Position: sqldb.Position(s.Stored), Counts: s.Counts}, time.Now()
	}
	r.due = s.Failing || r.checked.IsZero()
}

// start returns the time after which the target may lack changes. It is later than the warehouse's
// watermark if the table has been idle, and may be so for longer than the recovery window.
func (r *runner) start() archive.Time {
	if r.status.Stored.Archive != "" && r.status.Stored == StoredPosition(r.state.Position) {
		return max(r.state.Watermark, r.status.Watermark.UnixMilli())
	}
	return r.state.Watermark
}

// reach records that the target equals the source at a time, and schedules the next refresh if the
// archive has nothing later.
func (r *runner) reach(until archive.Time) {
	r.status.Watermark = time.UnixMilli(until).UTC()
	if r.interval > 0 {
		r.status.Stored = StoredPosition(r.state.Position)
	}
	if until >= r.manifest.Resolved {
		r.status.NextRefresh, r.due, r.pending = nextRefresh(r.now(), r.interval), false, false
	}
}

// skip reports whether this step leaves the warehouse alone, and then returns the step's result.
func (r *runner) skip(ctx context.Context) (wait time.Duration, ok bool, err error) {
	now := r.now()
	if interval := time.Duration(r.configured.Load()); interval != r.interval {
		r.interval, r.retries, r.due = interval, retries{}, true
	}
	left := r.status.NextRefresh.Sub(now)
	r.due = r.due || left <= 0 || left > r.interval // the clock may have been set back
	switch {
	case r.retries.paused(now, r.interval):
		return min(roundInterval, r.retries.until.Sub(now)), true, errPostponed
	case r.checked.IsZero(), r.interval == 0 && time.Since(r.checked) >= idleInterval:
		return 0, false, nil
	case r.state.Load != "":
		j, err := r.loadJob(ctx)
		running := j.spec != nil && !j.State.Terminal() && j.spec.Point.Archive == r.manifest.Dir.Name
		return loadInterval, running && (err == nil || r.interval > 0), err
	}
	early := r.interval > 0 && !r.due && r.status.State == Active
	if early && r.pending {
		return min(roundInterval, left), true, nil
	}
	switch p, err := r.nextPeriod(ctx, r.roundBytes); {
	case needsReload(err):
	case err != nil:
		return roundInterval, r.interval > 0, err
	case p.reload != "" && r.status.State != Active:
		return loadInterval, r.loadSource() == nil, nil
	case p.reload == "" && p.bytes == 0 && !r.mayBeOverwritten():
		r.reach(p.until)
		return r.untilNextLook(), true, nil
	}
	r.pending = true
	return min(roundInterval, left), early, nil
}

// mayBeOverwritten reports whether other disks of the region had the target after the watermark. The
// archive does not have their changes, so only the warehouse's state can show them.
func (r *runner) mayBeOverwritten() bool {
	return slices.ContainsFunc(r.manifest.Replaced, func(g archive.Gap) bool { return r.start() <= g.From })
}

// untilNextLook returns the time until the next step, which is at the next refresh at the latest.
func (r *runner) untilNextLook() time.Duration {
	if left := r.status.NextRefresh.Sub(r.now()); r.interval > 0 && left > 0 {
		return min(roundInterval, left)
	}
	return roundInterval
}

// needsReload reports whether a period cannot be read. A later snapshot does not need the object.
func needsReload(err error) bool {
	return errors.Is(err, archive.ErrMissing) || errors.Is(err, archive.ErrDamaged)
}

// sweep deletes the staged files that a crash or an error has left behind, when that is due.
func (r *runner) sweep(ctx context.Context) {
	bucket := r.bucket(r.integration)
	if bucket == nil || time.Now().Before(r.nextSweep) && r.sweptIn == r.status.State {
		return
	}
	r.sweptIn = r.status.State
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	if r.unswept = bucket.Sweep(ctx, r.integration.Target, r.sweepAge()); r.unswept == nil {
		r.nextSweep = time.Now().Add(sweepInterval)
	} else {
		r.nextSweep = time.Now().Add(time.Minute)
	}
}

// sweepAge returns the age below which a staged file may be in use: by a load, or by the original of
// a region that may be a copy, which has the same folder.
func (r *runner) sweepAge() time.Duration {
	if r.status.State == Loading || r.status.State == Reloading || r.manifest == nil || r.manifest.Move() != "" {
		return abandonedAfter
	}
	return 0
}

// bucket returns nil unless this node stages files for the integration's warehouse.
func (s *Service) bucket(i *Integration) *sqldb.Bucket {
	if e := s.endpoints[i.Warehouse]; e != nil {
		return e.Bucket()
	}
	return nil
}
