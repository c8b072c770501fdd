package restore

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

// orphanInterval is the time that a request has between Create and the submission of its job.
const orphanInterval = time.Minute

// DeleteOrphans deletes loading tables that have no active job, until ctx ends. A node that fails
// after Create leaves one, and clients cannot delete it. Only the catalog leader does the work.
func (l Loader) DeleteOrphans(ctx context.Context, jobs *job.Manager, log *slog.Logger) {
	// A table must be found in two rounds, which does not depend on clocks.
	var suspects map[string]bool
	loop := leader.Loop{Leads: l.node.LeadsCatalog, Schedule: loop.Sleeps(ctx, orphanInterval), Timeout: orphanInterval / 2}
	loop.Run(ctx, func(ctx context.Context) { suspects = l.sweep(ctx, jobs, suspects, log) })
}

// sweep deletes the orphans that are among the suspects, and returns all orphans.
func (l Loader) sweep(ctx context.Context, jobs *job.Manager, suspects map[string]bool, log *slog.Logger) map[string]bool {
	orphans := map[string]bool{}
	for _, t := range l.node.Catalog().State().Tables {
		if t.Loading == nil || t.Status == catalog.Deleting {
			continue
		}
		j, err := jobs.Get(ctx, t.Loading.Job)
		orphans[t.ID] = errors.Is(err, job.ErrNotFound) || err == nil && !j.Active()
		if orphans[t.ID] && suspects[t.ID] && l.Abort(ctx, t.ID) == nil {
			log.Warn("deleting a table whose restore or import has no job", "table", t.Name, "job", t.Loading.Job)
		}
	}
	return orphans
}
