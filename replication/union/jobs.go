package union

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// tableJobTimeout bounds one run of a table's job.
const tableJobTimeout = 15 * time.Second

// pausePerJob is each job's share of the pause between two rounds.
const pausePerJob = 5 * time.Millisecond

// tableJob reconciles one table. Each runs in its own goroutine, one run at a time, so a table or
// a cluster that is stuck delays no other.
type tableJob struct {
	running   atomic.Bool
	wanted    bool // belongs to runTableJobs
	firstSeen time.Time

	// These belong to the current run. sealed says that sealEmpty has succeeded.
	lastErr error
	sealed  bool
}

// tableJobs is keyed by table ID: that in the multi-region cluster, if there is one.
type tableJobs map[string]*tableJob

// runTableJobs starts the jobs whenever a catalog changes, and every pollInterval.
func (u *Unions) runTableJobs() {
	jobs := tableJobs{}
	for u.ctx.Err() == nil {
		changed := u.options.Home.Catalog().Changed()
		for _, j := range jobs {
			j.wanted = false
		}
		u.scheduleTables(jobs)
		maps.DeleteFunc(jobs, func(_ string, j *tableJob) bool { return !j.wanted && !j.running.Load() })
		// A round costs more the more tables there are, so changes are batched accordingly.
		select {
		case <-time.After(min(time.Duration(len(jobs))*pausePerJob, pollInterval)):
		case <-u.ctx.Done():
		}
		select {
		case <-changed:
		case <-u.catalogChanged:
		case <-time.After(pollInterval):
		case <-u.ctx.Done():
		}
	}
}

func (u *Unions) scheduleTables(jobs tableJobs) {
	revisions := u.revisions()
	start := func(id, name string, job func(context.Context, *tableJob) error) {
		if jobs[id] == nil {
			jobs[id] = &tableJob{firstSeen: time.Now()}
		}
		j := jobs[id]
		if j.wanted = true; j.running.CompareAndSwap(false, true) {
			u.run(func() { u.runTableJob(j, name, revisions, job) })
		}
	}
	coordinator, here := u.options.Coordinator(), map[string]bool{}
	for _, t := range u.options.Home.Catalog().State().Tables {
		switch {
		case t.Strong == nil && t.ConversionError != "":
			start(t.ID, t.Name, func(ctx context.Context, _ *tableJob) error { return u.removeLateFences(ctx, t) })
		case t.Strong != nil && coordinator:
			here[t.Strong.ID] = true
			start(t.Strong.ID, t.Name, func(ctx context.Context, j *tableJob) error { return u.reconcileTable(ctx, t, j) })
		}
	}
	for _, l := range u.all() {
		if !coordinator || !l.ready.Load() {
			continue
		}
		for _, there := range l.node.Catalog().State().Tables {
			if there.Strong != nil && there.Status != catalog.Deleting && !here[there.ID] && slices.Contains(there.Strong.Regions, u.options.Region) {
				start(there.ID, there.Name, func(ctx context.Context, _ *tableJob) error { return u.adoptTable(ctx, there, l) })
			}
		}
	}
}

func (u *Unions) runTableJob(j *tableJob, name string, revisions uint64, job func(context.Context, *tableJob) error) {
	ctx, cancel := context.WithTimeout(u.ctx, tableJobTimeout)
	defer cancel()
	j.lastErr = job(ctx, j)
	if _, waits := errors.AsType[waitError](j.lastErr); j.lastErr != nil && !waits && u.ctx.Err() == nil {
		u.options.Logger.Warn("failed to reconcile a strong table, will retry", "table", name, "error", j.lastErr)
	}
	j.running.Store(false)
	if u.revisions() != revisions {
		u.signal() // the job was skipped for that change
	}
}

// revisions changes whenever one of this process's catalogs does.
func (u *Unions) revisions() uint64 {
	sum := u.options.Home.Catalog().State().Revision
	for _, l := range u.all() {
		sum += l.node.Catalog().State().Revision
	}
	return sum
}

func (u *Unions) reconcileTable(ctx context.Context, t *catalog.Table, j *tableJob) error {
	if t.Moving() != nil {
		return nil // see runMoves
	}
	if converting(t) {
		return u.convert(ctx, t, j)
	}
	if l := u.running(t.Strong.Union); l != nil && l.ready.Load() && t.Status != catalog.Deleting {
		return u.reconcileReplica(ctx, t, l, j)
	}
	return nil
}
