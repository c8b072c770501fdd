package zeroetl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
)

// retryLoadAfter is the pause after a load has failed or was canceled.
const retryLoadAfter = time.Minute

func jobID(load string) string { return loadJob + "-" + load }

// markLoading shows that a load is due or running. reason is empty if it is not known.
func (r *runner) markLoading(reason string) {
	if r.status.Watermark.IsZero() {
		r.status.State = Loading
		return
	}
	if r.status.State != Reloading {
		r.env.Logger.Warn("reloading the warehouse table", "integration", r.integration.Name, "reason", reason)
	}
	r.status.State, r.status.ReloadReason = Reloading, cmp.Or(reason, r.status.ReloadReason)
}

// loadSource returns the archive's latest state, or nil while that awaits a snapshot.
//
// It uses the stored manifest and not a later barrier. A disk rollback that undoes anything in the
// stored manifest becomes a gap, whereas one that undoes only later writes might not.
func (r *runner) loadSource() *archive.Source {
	if slices.ContainsFunc(r.manifest.Gaps, func(g archive.Gap) bool { return g.To == 0 }) {
		return nil
	}
	src, _ := r.manifest.At(r.manifest.Resolved)
	return src
}

// beginLoad replaces any load in progress, once the archive has a state to load.
func (r *runner) beginLoad(ctx context.Context, target Target) error {
	src := r.loadSource()
	if src == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	spec := loadSpec{Load: newID(), Integration: *r.integration, Point: archiver.Point{
		Region: src.Dir.Region, RegionID: src.Dir.RegionID, Archive: src.Dir.Name, Table: src.Table, Time: time.UnixMilli(src.Time),
	}}
	spec.Point.Table.Policies = nil // large, and of no use to the job
	previous := r.state.Load
	state, err := target.BeginLoad(ctx, r.state, spec.Load)
	if err != nil {
		return err
	}
	r.adopt(state)
	if previous != "" {
		_ = r.env.Jobs.Cancel(ctx, jobID(previous)) // otherwise it fails at its next step
	}
	id := jobID(spec.Load)
	if err := r.backups.Pin(ctx, id, spec.Point); err != nil {
		return err
	}
	r.status.Job, r.status.Progress = id, 0
	_, err = r.env.Jobs.Submit(ctx, job.Request{ID: id, Kind: loadJob, Subject: r.integration.Name, Spec: encode(spec)})
	return err
}

// runningLoad is a load's job with its decoded spec.
type runningLoad struct {
	*job.Job
	spec *loadSpec
}

// loadJob returns the job of the load in progress, and shows its progress. An error that the job is
// retrying is returned together with it.
func (r *runner) loadJob(ctx context.Context) (l runningLoad, err error) {
	if l.Job, err = r.env.Jobs.Get(ctx, jobID(r.state.Load)); err != nil {
		return l, err
	}
	if l.spec, err = decode[loadSpec](l.Spec); err != nil {
		return l, err
	}
	r.status.Job, r.status.Progress = l.ID, l.Fraction()
	if l.Retrying != "" && !l.State.Terminal() {
		return l, fmt.Errorf("the load is retrying: %s", l.Retrying)
	}
	return l, nil
}

// continueLoad publishes the load in progress once its job has succeeded, or starts it again.
func (r *runner) continueLoad(ctx context.Context, target Target) (wait time.Duration, err error) {
	r.markLoading("")
	l, err := r.loadJob(ctx)
	switch {
	case errors.Is(err, job.ErrNotFound), l.spec != nil && l.spec.Point.Archive != r.manifest.Dir.Name:
		return loadInterval, r.beginLoad(ctx, target)
	case err != nil || !l.State.Terminal():
		return loadInterval, err
	case l.State != job.Succeeded && (l.Active() || r.now().Sub(l.Ended).Abs() < retryLoadAfter):
		return 0, fmt.Errorf("the load will start again: job %s: %s", l.ID, cmp.Or(l.Error, string(l.State)))
	case l.State != job.Succeeded:
		return loadInterval, r.beginLoad(ctx, target)
	}
	rows, err := decode[int64](l.Result)
	if err != nil {
		return 0, err
	}
	state, err := target.Publish(ctx, r.state, sqldb.Position{Archive: l.spec.Point.Archive, Watermark: l.spec.Point.Time.UnixMilli()}, *rows)
	if errors.Is(err, sqldb.ErrLoadLost) {
		return 0, cmp.Or(r.beginLoad(ctx, target), err)
	} else if err != nil {
		return 0, err
	}
	r.adopt(state)
	r.status.State, r.due = Active, true
	r.env.Logger.Info("loaded the warehouse table", "integration", r.integration.Name, "rows", *rows)
	return 0, nil
}
