// Package usagereport records what each table uses, and reports that by month.
//
// Each node counts the units of its own requests, and is the only writer of its monthly totals in the system table.
// The catalog's leader adds up the sizes over time. Every write replaces a total, so a repeated one counts nothing twice.
// The metric history cannot be the source: it knows tables only by name, has no tags, and drops what it cannot store.
package usagereport

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/service"
)

const (
	// heartbeat is how often sizes are sampled, and how often an idle node stores its coverage.
	heartbeat = 15 * time.Minute
	// flushTimeout bounds how long a shutdown or a report waits to store this node's totals.
	flushTimeout  = 2 * time.Second
	reportTimeout = 25 * time.Second
	// forceInterval is how long after a report has stored this node's totals that of a member may do so again.
	forceInterval = 5 * time.Second
)

// errDiskFull is needed because the system table itself refuses no writes.
var errDiskFull = errors.New("the disk of a node with the system table is almost full")

// Feature serves the reports, and records usage if record is set.
func Feature(record bool) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		r := &reporter{env: env, busy: make(lock, 1)}
		s := service.Service{Routes: []opsguard.Route{{
			Pattern: "GET /usage", Class: opsguard.Operator, Action: "GetUsage", ForMembers: true, Resource: env.ClusterResource,
			Handler: opsguard.JSON(reportTimeout, http.StatusBadRequest, r.serve),
		}}}
		if record {
			diskFull := service.Use[*history.Recorder](env).DiskFull
			r.own = newRecorder(env, diskFull)
			sizes := &sampler{env: env, diskFull: diskFull, backups: service.Use[*archiver.Service](env)}
			s.Observer, s.Prepare, s.Flush = &r.own.meter, r.own.prepare, r.own.flush
			s.Run = func(ctx context.Context) { run(ctx, env, r.own, sizes) }
		}
		return s, nil
	}
}

func run(ctx context.Context, env *service.Env, own *recorder, sizes *sampler) {
	// Rounds begin on the minute, so that none spans two months.
	every := func(interval time.Duration) leader.Schedule {
		return loop.Pauses(ctx, func() time.Duration {
			now := env.Node().Now()
			return now.Truncate(interval).Add(interval).Sub(now)
		})
	}
	warn := func(err error) { env.Logger.Warn("failed to record usage; will retry", "error", err) }
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() {
		leader.Loop{Leads: env.LeadsCatalog, Schedule: every(heartbeat), Timeout: heartbeat / 2, Reset: sizes.reset}.Retry(ctx, sizes.sample, warn)
	})
	leader.Loop{Leads: func() bool { return true }, Schedule: every(time.Minute), Timeout: time.Minute / 2}.Retry(ctx, own.store, warn)
}

// lock is a mutex whose wait can be cancelled.
type lock chan struct{}

func (l lock) do(ctx context.Context, f func() error) error {
	select {
	case l <- struct{}{}:
		defer func() { <-l }()
		return f()
	case <-ctx.Done():
		return errors.Join(errors.New("usage records are busy"), context.Cause(ctx))
	}
}
