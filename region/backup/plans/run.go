package plans

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

const (
	roundInterval, roundTimeout = 30 * time.Second, 5 * time.Minute
	// phaseTimeout bounds the enabling of PITR, and then the starting of backups, which leaves time for expiry.
	phaseTimeout = roundTimeout / 3
	// listInterval bounds the time between two listings of the region's backups. Only those reveal damage.
	listInterval = 10 * time.Minute
	// retryInterval is the least time between two backups of a table for one plan. A failed one keeps its record for a day.
	retryInterval = minInterval
	// maxRunning leaves most backup jobs to the teams.
	maxRunning = 64
	// orphanRetention applies to the backups whose plan is no longer known.
	orphanRetention = archiver.MaxRecoveryDays * 24 * time.Hour
)

// subject is a plan's name and a table's ID.
type subject struct{ plan, tableID string }

// selection is a table that a plan selects.
type selection struct {
	plan  *Plan
	table *catalog.Table
	// since is when the selection began, and tried when this leader last began a backup.
	since, tried time.Time
	// err is the failure of that attempt.
	err error
}

// report is the outcome of the last round. It is immutable.
type report struct {
	missed []missedBackup
	err    error
}

type missedBackup struct{ plan, table, detail string }

// runner has the leader's state, all of which another leader can do without.
type runner struct {
	*Service
	plans    []Plan
	selected map[subject]*selection
	missed   []missedBackup
	// next is when the backups have to be listed again, unless a plan or a selection changes.
	next time.Time
	// known is the last time that the node knew in this round.
	known time.Time
}

// Run carries out the plans while this node leads the catalog, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	if s.backups.Archive() == nil || s.env.System.Await(ctx) != nil {
		return
	}
	r := runner{Service: s}
	leader.Loop{
		Leads: s.env.LeadsCatalog, Schedule: loop.Sleeps(ctx, roundInterval), Timeout: roundTimeout,
		Reset: func() {
			r = runner{Service: s}
			s.report.Store(nil)
		},
	}.Retry(ctx, func(ctx context.Context) error {
		err := r.round(ctx)
		s.report.Store(&report{r.missed, err})
		return err
	}, func(err error) { s.env.Logger.Warn("failed to carry out the backup plans; will retry", "error", err) })
}

// Problems adds the missed backups, and a failure of the last round.
func (s *Service) Problems(l *problem.List) {
	r := s.report.Load()
	if r == nil {
		return
	}
	for _, m := range r.missed {
		l.Add(problem.BackupMissed, problem.Subject{}, "backup plan %s has missed a backup", m.plan).Detail(m.detail).Tables(m.table)
	}
	if r.err != nil {
		l.Add(problem.BackupMaintenanceFailing, problem.Subject{}, "the backup plans are failing").Detail(r.err.Error())
	}
}

// now never returns the Unix epoch, which the node's clock shows while the region's time is unknown.
func (r *runner) now() time.Time {
	if t := r.clock(); t.Unix() > 0 {
		r.known = t
	}
	return r.known
}

// wakeBy brings the next listing forward.
func (r *runner) wakeBy(t time.Time) {
	if t.Before(r.next) {
		r.next = t
	}
}

// round goes on after the failure of a table, and returns the first.
func (r *runner) round(ctx context.Context) error {
	if r.known = (time.Time{}); r.now().IsZero() {
		return nil
	}
	all, err := r.load(ctx)
	if err != nil && r.used.Load() {
		return err
	}
	if all == nil {
		*r = runner{Service: r.Service}
		return nil
	}
	if r.reselect(all) || ahead(r.next, r.now().Add(listInterval)) {
		r.next = time.Time{}
	}
	failure := r.enablePITR(ctx)
	if r.now().Before(r.next) {
		return failure
	}
	histories, err := r.histories(ctx)
	if err != nil {
		return err
	}
	r.next = r.now().Add(listInterval)
	r.backUp(ctx, histories)
	if err = r.expire(ctx, histories); err != nil {
		r.next = time.Time{}
	}
	return cmp.Or(failure, err)
}

// reselect reports whether the plans or their tables have changed.
func (r *runner) reselect(all []Plan) (changed bool) {
	selected := map[subject]*selection{}
	for _, t := range r.env.Node().Catalog().State().Tables {
		for i := range all {
			if p := &all[i]; p.selects(t, r.env.Region) {
				s := r.selected[subject{p.Name, t.ID}]
				if s == nil {
					s, changed = &selection{since: r.since(p, t)}, true
				}
				s.plan, s.table, selected[subject{p.Name, t.ID}] = p, t, s
			}
		}
	}
	changed = changed || len(selected) != len(r.selected) || !reflect.DeepEqual(all, r.plans)
	r.plans, r.selected = all, selected
	return changed
}

// since returns when a new selection began. In its first round, a leader assumes the earliest possible time, so that
// changes of leader do not hide a missed backup.
func (r *runner) since(p *Plan, t *catalog.Table) time.Time {
	if r.selected != nil {
		return r.now()
	}
	return time.UnixMilli(min(max(p.PutMillis, t.CreatedMillis), r.now().UnixMilli()))
}

func (r *runner) enablePITR(ctx context.Context) (first error) {
	days := map[string]int{} // the longest period that a plan requires, of the tables that lack it
	for _, s := range r.selected {
		if t := s.table; t.PITR == nil || t.PITR.Days < s.plan.RecoveryDays {
			days[t.Name] = max(days[t.Name], s.plan.RecoveryDays, t.PendingPITRDays)
		}
	}
	// Tables that cannot get PITR must leave time for the backups of the others.
	ctx, cancel := context.WithTimeout(ctx, phaseTimeout)
	defer cancel()
	for _, name := range slices.Sorted(maps.Keys(days)) {
		if _, err := r.backups.EnablePITR(ctx, name, days[name]); err != nil && !errors.Is(err, archiver.ErrTableNotFound) {
			first = cmp.Or(first, fmt.Errorf("enable point-in-time recovery of table %s: %w", name, err))
		}
	}
	return first
}

func (r *runner) histories(ctx context.Context) (map[subject]history, error) {
	listed, _, err := r.backups.List(ctx, archiver.Filter{Type: archiver.Planned})
	if err != nil {
		return nil, fmt.Errorf("list the backups: %w", err)
	}
	all := map[subject]history{}
	for _, b := range listed {
		if of := (subject{b.Name, b.Table.ID}); b.Expires.IsZero() {
			all[of] = append(all[of], b)
		}
	}
	return all, nil
}

// backUp starts the backups that are due, and notes those that are missed. The tables that were tried last come
// last, so that unavailable ones cannot use up every round.
func (r *runner) backUp(ctx context.Context, histories map[subject]history) {
	ctx, cancel := context.WithTimeout(ctx, phaseTimeout)
	defer cancel()
	running, now := 0, r.now()
	for _, h := range histories {
		if h.running() {
			running++
		}
	}
	due := map[subject]time.Time{}
	for of, s := range r.selected {
		if ahead(s.since, now) || ahead(s.tried, now) {
			s.since, s.tried = now, time.Time{}
		}
		at := histories[of].due(s.plan, s.since, now)
		if r.wakeBy(at); !now.Before(at) {
			due[of] = at
		}
	}
	r.missed = nil
	for _, of := range slices.SortedFunc(maps.Keys(due), func(a, b subject) int {
		return cmp.Or(r.selected[a].tried.Compare(r.selected[b].tried), due[a].Compare(due[b]), strings.Compare(a.plan, b.plan), strings.Compare(a.tableID, b.tableID))
	}) {
		s, h, now := r.selected[of], histories[of], r.now()
		if ctx.Err() == nil && !h.running() && running < maxRunning && now.Sub(s.tried) >= retryInterval {
			if _, err := r.create(ctx, s.table.Name, s.plan.Name); err == nil {
				s.tried, s.err, running = now, nil, running+1
			} else if ctx.Err() == nil {
				s.tried, s.err = now, err
			}
		}
		if !now.Before(h.deadline(s.plan, due[of])) {
			detail := fmt.Sprintf("the backup of %s was due at %s", s.table.Name, problem.Timestamp(due[of]))
			if s.err != nil {
				detail += ": " + s.err.Error()
			}
			r.missed = append(r.missed, missedBackup{s.plan.Name, s.table.Name, detail})
		}
	}
}

// expire deletes backups only once their time has come, since damage can make an older one the last good one. When
// a table or a plan has been deleted, it gives the backups their expiry times, and then forgets such a plan.
func (r *runner) expire(ctx context.Context, histories map[subject]history) (first error) {
	// After this, a table that the catalog lacks has been deleted.
	if err := r.env.Node().Catalog().Refresh(ctx); err != nil {
		return err
	}
	// Since the round began, a plan may have been put, and run by another leader.
	current, err := r.load(ctx)
	if err != nil {
		return err
	}
	state, unfinished := r.env.Node().Catalog().State(), map[string]bool{}
	for of, h := range histories {
		p := &Plan{Name: of.plan, RetentionSeconds: int64(orphanRetention / time.Second), Deleted: true}
		if i := slices.IndexFunc(current, named(of.plan)); i >= 0 {
			p = &current[i]
		}
		_, exists := state.TableByID(of.tableID)
		ended := !exists || p.Deleted
		if ended && h.running() { // which is the last good one is not known yet
			unfinished[p.Name], r.next = true, time.Time{}
			continue
		}
		for i, at := range h.expiries(p, ended, r.now()) {
			switch b := h[i]; {
			case at.IsZero():
			case !ended && at.After(r.now()):
				r.wakeBy(at)
			default:
				if err := r.backups.Expire(ctx, b.ID, at); err != nil {
					unfinished[p.Name], first = true, cmp.Or(first, fmt.Errorf("expire a backup of table %s: %w", b.Table.Name, err))
				}
			}
		}
	}
	finished := func(p Plan) bool {
		return p.Deleted && !unfinished[p.Name] && slices.ContainsFunc(r.plans, func(seen Plan) bool { return seen.Name == p.Name && seen.Deleted })
	}
	if !slices.ContainsFunc(r.plans, finished) {
		return first
	}
	return cmp.Or(first, r.update(ctx, func(all []Plan) ([]Plan, error) { return slices.DeleteFunc(all, finished), nil }))
}
