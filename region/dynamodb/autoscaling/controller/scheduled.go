package controller

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/schedule"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
)

// The reasons for which a run does not change the bounds.
var (
	errApplied   = errors.New("the run has already been applied")
	errStale     = errors.New("the target or the action has changed")
	errSuspended = errors.New("scheduled scaling is suspended")
	errInverted  = errors.New("the maximum capacity would be less than the minimum capacity")
)

// run is one execution of a scheduled action.
type run struct {
	store.Action
	at, following time.Time
}

func (r run) id(t store.Target) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%d/%d", t.Key(), r.Name, r.Since.UnixMilli(), r.at.UnixMilli()))
	return fmt.Sprintf("%x", sum[:8])
}

// dueRuns returns the latest due run of each action, in order of time. After an outage, these give
// the bounds that all missed runs would have left.
func dueRuns(actions []store.Action, now time.Time) ([]run, error) {
	var runs []run
	for _, a := range actions {
		if a.Next.IsZero() || a.Next.After(now) {
			continue
		}
		s, err := a.Runs()
		if err != nil {
			return nil, fmt.Errorf("scheduled action %s: %w", a.Name, err)
		}
		at := schedule.Latest(s, a.Next, now)
		runs = append(runs, run{a, at, s.Next(at)})
	}
	slices.SortStableFunc(runs, func(a, b run) int { return a.at.Compare(b.at) })
	return runs, nil
}

// runActions runs the due actions of a target, each exactly once.
//
// A run sets the bounds together with LastRun in the catalog, and is then completed in the store.
// A controller that finds it incomplete recognizes it by LastRun. t was read before the record,
// so a deposed controller finds LastRun changed and cannot repeat what its successor has run.
func (c *Controller) runActions(ctx context.Context, t store.Target, step *round) error {
	record, err := c.Store.Get(ctx, t)
	if err != nil {
		return err
	}
	runs, err := dueRuns(record.Actions, step.now)
	if err != nil {
		return err
	}
	for _, r := range runs {
		if !step.mayRun(t, 1) {
			return nil
		}
		_, outcome := c.Tables.UpdateScaling(ctx, t.Table.Name, func(table *catalog.Table) error { return r.apply(t, table) })
		switch {
		case outcome == nil, errors.Is(outcome, errApplied):
			t.LastRun, outcome = r.id(t), nil
		case errors.Is(outcome, errStale):
			return nil
		case !errors.Is(outcome, errSuspended) && !errors.Is(outcome, errInverted):
			return ignoreRace(outcome)
		}
		err := c.Store.Update(ctx, t, func(record *store.Record) error { return r.complete(record, outcome, c.Now()) })
		if errors.Is(err, errStale) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r run) apply(read store.Target, table *catalog.Table) error {
	t, ok := read.In(table)
	switch {
	case !ok:
		return errStale
	case t.LastRun == r.id(t):
		return errApplied
	case t.LastRun != read.LastRun:
		return errStale
	case t.ScheduledSuspended:
		return errSuspended
	}
	t.MinUnits, t.MaxUnits, t.LastRun = cmp.Or(r.Min, t.MinUnits), cmp.Or(r.Max, t.MaxUnits), r.id(t)
	if t.MaxUnits < t.MinUnits {
		return errInverted
	}
	table.SetScalingTarget(t.ScalingTarget)
	return nil
}

func (r run) complete(record *store.Record, outcome error, now time.Time) error {
	i, ok := record.FindAction(r.Name)
	if !ok || !record.Actions[i].Since.Equal(r.Since) || !record.Actions[i].Next.Equal(r.Next) {
		return errStale
	}
	record.Actions[i].Next = r.following
	if errors.Is(outcome, errSuspended) {
		return nil
	}
	var changes []string
	if r.Min != 0 {
		changes = append(changes, fmt.Sprintf("min capacity to %d", r.Min))
	}
	if r.Max != 0 {
		changes = append(changes, fmt.Sprintf("max capacity to %d", r.Max))
	}
	what := strings.Join(changes, " and ")
	a := store.Activity{
		Time: now, Description: "Setting " + what, Cause: "scheduled action name " + r.Name + " was triggered", Message: "Successfully set " + what,
	}
	if outcome != nil {
		a.Failed, a.Message = true, fmt.Sprintf("Failed to set %s: %v", what, outcome)
	}
	record.Add(a)
	return nil
}
