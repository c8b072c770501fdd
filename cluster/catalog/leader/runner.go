package leader

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

// interval is the time between rounds if the catalog does not change.
const interval = time.Second

// rebalancePause is the least time between two rounds of the rebalancer, which look at every group.
const rebalancePause = 250 * time.Millisecond

// timeout keeps a job that waits for an unavailable partition from blocking the others.
const timeout = 5 * time.Second

// Options configures a Runner.
type Options struct {
	Catalog Catalog
	// Leads reports whether this node leads the catalog.
	Leads      func() bool
	Versions   Versions
	Rebalancer Rebalancer
	Tables     Tables
	Logger     *slog.Logger
}

// Runner schedules the jobs.
type Runner struct {
	opts Options
}

// New returns a Runner.
func New(o Options) *Runner {
	return &Runner{opts: o}
}

// Run runs rounds of jobs whenever this node leads the catalog group, until ctx ends. Peers move in
// a loop of their own, because the jobs of tables wait for the very partitions that need repair.
func (run *Runner) Run(ctx context.Context) {
	var rebalancing sync.WaitGroup
	defer rebalancing.Wait()
	rebalancing.Go(func() { run.rebalance(ctx) })
	Loop{Leads: run.opts.Leads, Schedule: loop.Wakeups(ctx, interval, run.opts.Catalog.Changed)}.Run(ctx, func(ctx context.Context) {
		s := run.opts.Catalog.State()
		run.do(ctx, "start idle streams", func(ctx context.Context) error { return run.opts.Tables.StartIdleStreams(ctx, s) })
		run.round(ctx, s)
	})
}

// rebalance runs the rebalancer until ctx ends.
func (run *Runner) rebalance(ctx context.Context) {
	var s *catalog.State
	Loop{
		Leads: run.opts.Leads,
		Schedule: func(yield func() bool) {
			for ctx.Err() == nil && yield() {
				loop.Sleep(ctx, rebalancePause)
				run.awaitPlacementChange(ctx, s, interval-rebalancePause)
			}
		},
		EveryNode: func() {
			s = run.opts.Catalog.State()
			run.opts.Rebalancer.TrackNodes(s)
		},
	}.Run(ctx, func(ctx context.Context) {
		run.do(ctx, "rebalance peers", func(ctx context.Context) error { return run.opts.Rebalancer.Rebalance(ctx, s) })
	})
}

// awaitPlacementChange waits at most d for a change since s of anything but the records of tables.
func (run *Runner) awaitPlacementChange(ctx context.Context, s *catalog.State, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for ctx.Err() == nil {
		changed, now := run.opts.Catalog.Changed(), run.opts.Catalog.State()
		if c := now.ChangesSince(s); now != s && (c.All || len(c.Groups) > 0) {
			return
		}
		s = now
		loop.Wait(ctx, d, changed)
	}
}

// do runs a job once, and logs its failure.
func (run *Runner) do(ctx context.Context, what string, job func(context.Context) error) {
	attempt, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := job(attempt); err != nil && ctx.Err() == nil {
		run.opts.Logger.Warn("background job failed; will retry", "job", what, "error", err)
	}
}

// round runs each job of the leader once.
func (run *Runner) round(ctx context.Context, s *catalog.State) {
	run.do(ctx, "raise cluster version", func(ctx context.Context) error { return run.opts.Versions.Raise(ctx, s) })
	var inProgress []string
	for name, table := range s.Tables {
		if table.Status != catalog.Active {
			inProgress = append(inProgress, name)
		}
	}
	slices.Sort(inProgress)
	for _, name := range inProgress {
		run.do(ctx, "table "+name, func(ctx context.Context) error { return run.opts.Tables.Advance(ctx, s.Tables[name]) })
	}
	run.do(ctx, "drop expired streams", func(ctx context.Context) error { return run.opts.Tables.DropExpiredStreams(ctx, s) })
}
