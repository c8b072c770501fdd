package sim

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// maxLag is the promise for the latest restorable time.
const maxLag = 30 * time.Second

// archive enables point-in-time recovery, checks the recovery window, and restores the latest state.
var archive = &workloadKind{
	name: "point-in-time recovery", percent: 15, needs: []*workloadKind{history},
	build: func(s *simulation) workload { return workload{setUp: s.history.enablePITR, check: s.history.checkEnd} },
	// The verdict also covers the copies that other workloads have added to the record.
	verdict: func(rec *Record) error { return rec.Backups.Check() },
}

// backups takes backups and restores tables, during the storm and after it.
var backups = &workloadKind{
	name: "backups", percent: 25, needs: []*workloadKind{archive},
	draw: func(d *drawer) { d.plan.Backups.During, d.plan.Backups.After = 2, 1 },
	build: func(s *simulation) workload {
		var restored atomic.Int64
		return workload{
			run:    func(context.Context) { s.history.runOperators(&restored) },
			report: func() int { return int(restored.Load()) },
		}
	},
}

func (b *backupRun) enablePITR(ctx context.Context) error {
	for _, s := range b.plan.sources() {
		if err := b.at(ctx, s.region, func(ctx context.Context, p *Process) error {
			_, err := p.backups().EnablePITR(ctx, s.table, 1)
			return err
		}); err != nil {
			return fmt.Errorf("enable PITR for %v: %w", s, err)
		}
	}
	b.since = time.Now().Truncate(time.Second).Add(2 * time.Second)
	b.early.Wait()
	return nil
}

// checkEnd checks that the archives have caught up, and that no job or loading table is left.
func (b *backupRun) checkEnd(ctx context.Context) error {
	for _, s := range b.rec.plan.sources() {
		var window archiver.Window
		if err := b.at(ctx, s.region, func(ctx context.Context, p *Process) (err error) {
			if window, err = p.backups().Window(ctx, s.table); err != nil {
				return err
			}
			return checkCaughtUp(window, p.Node.Now())
		}); err != nil {
			return fmt.Errorf("%v: %w", s, err)
		}
		if err := b.checkGaps(s, window.Gaps); err != nil {
			return err
		}
		b.rec.Gaps += len(window.Gaps)
	}
	if err := b.restoreLatest(ctx); err != nil {
		return fmt.Errorf("restore to the latest time: %w", err)
	}
	for _, r := range b.Regions {
		if err := b.at(ctx, r.index, func(ctx context.Context, p *Process) error { return p.pipelineIdle(ctx) }); err != nil {
			return fmt.Errorf("%s: %w", r.Name, err)
		}
	}
	return nil
}

func checkCaughtUp(window archiver.Window, now time.Time) error {
	open := slices.ContainsFunc(window.Gaps, func(g status.ArchiveGap) bool { return g.To.IsZero() })
	if lag := now.Sub(window.Latest); open || lag > maxLag {
		return fmt.Errorf("the latest restorable time trails by %v: %+v", lag, window)
	}
	return nil
}

func (b *backupRun) checkGaps(s source, gaps []status.ArchiveGap) error {
	if len(gaps) > 0 && !b.gapExplained(s.region) {
		return fmt.Errorf("%v: no fault explains the gaps %+v", s, gaps)
	}
	return nil
}

// pipelineIdle reports what is left of the region's backups and restores.
func (p *Process) pipelineIdle(ctx context.Context) error {
	jobs, err := p.server.Env().Jobs.List(ctx)
	if err != nil {
		return err
	}
	return checkIdle(jobs, p.Node.Catalog().State())
}

// checkIdle takes the jobs as they are listed, with the active ones first.
func checkIdle(jobs []*job.Job, s *catalog.State) error {
	if len(jobs) > 0 && jobs[0].Active() {
		return fmt.Errorf("a job does not end: %+v", jobs[0])
	}
	for _, t := range s.Tables {
		if t.Loading != nil {
			return fmt.Errorf("table %s is still loading", t.Name)
		}
	}
	return nil
}
