// Package controller carries out auto scaling: it runs scheduled actions, brings capacity within
// new bounds, applies target-tracking policies, and deletes the records of former targets.
//
// Every node runs a Controller, and that of the catalog's leader is active. Two may overlap during
// a failover, so every change is conditional on the state that it was decided on.
package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// pollInterval is how late a scheduled action may run.
	pollInterval = 5 * time.Second
	// metricsDelay is how long after its end a minute is evaluated, so that all nodes have recorded it.
	metricsDelay = 10 * time.Second
	// A table whose other regions are unreachable must not hold up the rest.
	tableTimeout     = 15 * time.Second
	concurrentTables = 4
	// maxMemberRuns bounds the scheduled actions that one step runs for a member account, since all accounts wait
	// for the step. The rest stay due.
	maxMemberRuns = 20

	sweepInterval = time.Hour
	sweepTimeout  = 30 * time.Second
	// sweepGrace protects the tags of a target that is being registered, which are stored first.
	sweepGrace   = time.Minute
	warnInterval = 10 * time.Minute
)

// Catalog is the node's copy of the region's catalog.
type Catalog interface {
	State() *catalog.State
	Changed() <-chan struct{}
	Refresh(ctx context.Context) error
}

// Tables changes regional, global and strong tables. See tables.Control.
type Tables interface {
	UpdateScaling(ctx context.Context, table string, change func(*catalog.Table) error) (*catalog.Table, error)
	ScaledUnits(t *catalog.Table, d catalog.ScalingDimension) (int64, bool)
	ScaleCapacity(ctx context.Context, t *catalog.Table, d catalog.ScalingDimension, units int64) (*catalog.Table, error)
	ClampCapacity(ctx context.Context, t *catalog.Table, d catalog.ScalingDimension) error
	ReplicaRegions(t *catalog.Table) []string
}

// Env is what the controller and the API work on.
type Env struct {
	Catalog Catalog
	Tables  Tables
	Store   *store.Store
	History history.Reader
	// Now is the region's time, or the Unix epoch while that is unknown.
	Now    func() time.Time
	Logger *slog.Logger
}

// Controller is one node's controller.
type Controller struct {
	Env
	leading func() bool
	warned  time.Time

	// The following is lost with the leadership.
	targets map[string]*observed
	// evaluated is the end of the last minute that policies were applied to.
	evaluated time.Time
	nextSweep time.Time
	// orphans is set while records of former targets may remain.
	orphans bool
}

// observed is what the controller has seen of a target.
type observed struct {
	// applied caches store.Record.Applied.
	applied store.Bounds
	// since is when the capacity was first seen to be units. A new leader starts over, which only delays a scale-in.
	units int64
	since time.Time
}

// New returns a Controller that is active while leading reports true.
func New(env Env, leading func() bool) *Controller { return &Controller{Env: env, leading: leading} }

// Run returns when ctx ends. While no table has a target, it only waits for the catalog to change.
func (c *Controller) Run(ctx context.Context) {
	var now time.Time
	leader.Loop{
		Leads:     func() bool { return c.leading() && now.Unix() > 0 },
		Schedule:  loop.PacedWakeups(ctx, c.Catalog.Changed, func() (_, _ time.Duration) { return 0, c.untilPoll() }),
		EveryNode: func() { now = c.Now() },
		Reset:     func() { c.targets, c.nextSweep, c.orphans = nil, time.Time{}, false },
	}.Run(ctx, func(ctx context.Context) { c.warn(ctx, c.step(ctx, now)) })
}

// untilPoll returns the time until the next step, if the catalog does not change.
func (c *Controller) untilPoll() time.Duration {
	if !c.orphans && !hasTargets(c.Catalog.State()) {
		return loop.Forever
	}
	now := c.Now()
	return now.Truncate(pollInterval).Add(pollInterval).Sub(now)
}

func hasTargets(s *catalog.State) bool {
	for _, t := range s.Tables {
		if len(t.Scaling) > 0 {
			return true
		}
	}
	return false
}

func (c *Controller) warn(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil || time.Since(c.warned) < warnInterval {
		return
	}
	c.warned = time.Now()
	c.Logger.Warn("auto scaling failed; retrying", "error", err)
}

// round is what one step has to do for all tables.
type round struct {
	now time.Time
	// due has the keys of the targets with scheduled actions to run.
	due map[string]bool
	// runs counts the scheduled actions that have been started, by account.
	runs map[string]*atomic.Int64
	// end is the end of the minute to apply policies to, or zero.
	end      time.Time
	complete []bool
}

// mayRun counts n runs for a target's account, and reports whether that is within its limit.
func (r *round) mayRun(t store.Target, n int64) bool {
	member := t.Table.Member()
	return member == "" || r.runs[member].Add(n) <= maxMemberRuns
}

func (c *Controller) step(ctx context.Context, now time.Time) error {
	targets := store.Targets(c.Catalog.State())
	c.observe(targets)
	var err error
	if len(targets) > 0 {
		err = c.scaleAll(ctx, targets, now)
	}
	if c.orphans || c.nextSweep.IsZero() || len(targets) > 0 && now.After(c.nextSweep) {
		remaining, sweepErr := c.sweep(ctx, now)
		c.orphans, c.nextSweep = remaining || sweepErr != nil, now.Add(sweepInterval)
		err = errors.Join(err, sweepErr)
	}
	return err
}

// observe makes c.targets have the keys of targets.
func (c *Controller) observe(targets map[string]store.Target) {
	if c.targets == nil {
		c.targets = map[string]*observed{}
	}
	for key := range targets {
		if c.targets[key] == nil {
			c.targets[key] = new(observed)
		}
	}
	if len(c.targets) > len(targets) {
		c.orphans = true
		maps.DeleteFunc(c.targets, func(key string, _ *observed) bool { return targets[key].Table == nil })
	}
}

func (c *Controller) scaleAll(ctx context.Context, targets map[string]store.Target, now time.Time) error {
	tables, hasPolicy := map[*catalog.Table]bool{}, false
	r := &round{now: now, runs: map[string]*atomic.Int64{}}
	for _, t := range targets {
		tables[t.Table], r.runs[t.Table.Member()] = true, new(atomic.Int64)
		hasPolicy = hasPolicy || t.HasPolicy()
	}
	var dueErr, historyErr error
	r.due, dueErr = c.Store.Due(ctx, now)
	if end := now.Add(-metricsDelay).Truncate(time.Minute); hasPolicy && !end.Equal(c.evaluated) {
		c.evaluated = end
		if r.complete, historyErr = c.History.Complete(ctx, windowStart(end), end); historyErr == nil {
			r.end = end
		}
	}
	var group errgroup.Group
	group.SetLimit(concurrentTables)
	for table := range tables {
		group.Go(func() error {
			if err := c.scaleTable(ctx, table, r); err != nil {
				return fmt.Errorf("table %s: %w", table.Name, err)
			}
			return nil
		})
	}
	return errors.Join(dueErr, historyErr, group.Wait())
}

func (c *Controller) scaleTable(ctx context.Context, table *catalog.Table, r *round) error {
	ctx, cancel := context.WithTimeout(ctx, tableTimeout)
	defer cancel()
	var errs []error
	targets := store.TargetsOf(table)
	for _, t := range targets {
		if r.due[t.Key()] && r.mayRun(t, 0) {
			errs = append(errs, c.runActions(ctx, t, r))
		}
		errs = append(errs, ignoreRace(c.applyNewBounds(ctx, t)))
	}
	if !r.end.IsZero() {
		errs = append(errs, c.track(ctx, targets, r))
	}
	return errors.Join(errs...)
}

// ignoreRace drops the error of a table that changed after a decision. The next step decides again.
func ignoreRace(err error) error {
	if kind := storage.KindOf(err); kind == storage.ResourceInUse || kind == storage.ResourceNotFound {
		return nil
	}
	return err
}

// current returns the latest version of a target that the node knows.
func (e Env) current(t store.Target) (store.Target, bool) {
	return t.In(e.Catalog.State().Tables[t.Table.Name])
}

// sweep deletes the records of former targets, and reports whether any had to be left for later.
func (c *Controller) sweep(ctx context.Context, now time.Time) (remaining bool, err error) {
	if c.Catalog.State().System == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	var targets map[string]store.Target
	for r, err := range c.Store.Records(ctx, "", "") {
		if err != nil {
			return true, err
		}
		if targets[r.Key].Table != nil {
			continue
		}
		if now.Sub(r.Created).Abs() < sweepGrace {
			remaining = true
			continue
		}
		// Only a catalog that is newer than the record can tell that its target is gone.
		if err := c.Catalog.Refresh(ctx); err != nil {
			return true, err
		}
		if targets = store.Targets(c.Catalog.State()); targets[r.Key].Table != nil {
			continue
		}
		if err := c.Store.Delete(ctx, r); err != nil {
			return true, err
		}
	}
	return remaining, nil
}
