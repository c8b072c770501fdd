package controller

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/tracking"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
)

func windowStart(end time.Time) time.Time { return end.Add(-tracking.ScaleInMinutes * time.Minute) }

// queries asks for a target's consumed capacity and throttle events. It leaves out the events of
// hot partitions, which more capacity does not prevent.
func queries(t store.Target, end time.Time) []history.Query {
	names := []string{history.ConsumedReadCapacityUnits, history.ReadProvisionedThroughputThrottleEvents}
	if t.Write {
		names = []string{history.ConsumedWriteCapacityUnits, history.WriteProvisionedThroughputThrottleEvents}
	}
	dimensions := []history.Dimension{{Name: history.TableName, Value: t.Table.Name}}
	if t.Index != "" {
		dimensions = append(dimensions, history.Dimension{Name: history.GlobalSecondaryIndexName, Value: t.Index})
	}
	var all []history.Query
	for _, name := range names {
		series := history.Series{Namespace: history.DynamoDB, Name: name, Dimensions: dimensions}
		all = append(all, history.Query{Series: series, Start: windowStart(end), End: end, Period: time.Minute})
	}
	return all
}

// eventsPerRequest is how many throttle events count as one request that was not served. SDKs send
// a throttled request up to about ten times. A lower value overshoots for them, and a higher one takes
// more steps for clients that do not retry.
const eventsPerRequest = 9

// minutes combines the results of queries. A throttled request is taken to cost as much as an
// average one that was served in its minute.
func (r *round) minutes(consumed, throttled history.Result) []tracking.Minute {
	minutes := make([]tracking.Minute, len(r.complete))
	for i, complete := range r.complete {
		minutes[i].Complete = complete
	}
	at := func(p history.Point) *tracking.Minute { return &minutes[p.Time.Sub(windowStart(r.end))/time.Minute] }
	for _, p := range throttled.Points {
		at(p).Throttled = p.Sum / eventsPerRequest
	}
	for _, p := range consumed.Points {
		if at(p).Consumed = p.Sum; p.Sum > 0 && p.Count > 0 {
			at(p).Throttled *= p.Sum / p.Count
		}
	}
	return minutes
}

// track applies the policies of one table.
func (c *Controller) track(ctx context.Context, targets []store.Target, r *round) error {
	var tracked []store.Target
	var all []history.Query
	for _, t := range targets {
		if _, scalable := c.Tables.ScaledUnits(t.Table, t.ScalingDimension); scalable && t.HasPolicy() {
			tracked, all = append(tracked, t), append(all, queries(t, r.end)...)
		} else {
			c.targets[t.Key()].units = 0
		}
	}
	if len(tracked) == 0 {
		return nil
	}
	results, err := c.History.Query(ctx, all)
	if err != nil {
		return err
	}
	var errs []error
	for i, t := range tracked {
		errs = append(errs, ignoreRace(c.applyPolicy(ctx, t, r.minutes(results[2*i], results[2*i+1]), r.end)))
	}
	return errors.Join(errs...)
}

func (c *Controller) applyPolicy(ctx context.Context, t store.Target, minutes []tracking.Minute, end time.Time) error {
	seen := c.targets[t.Key()]
	t, ok := c.current(t)
	if !ok || !t.HasPolicy() {
		return nil
	}
	units, scalable := c.Tables.ScaledUnits(t.Table, t.ScalingDimension)
	if !scalable {
		return nil
	}
	if seen.units != units {
		seen.units, seen.since = units, end
	}
	in := tracking.Input{Target: t.ScalingTarget, Units: units, Since: seen.since, Minutes: minutes, Now: end}
	// Cooldowns only ever prevent a change, so most minutes need not read them.
	if d := tracking.Decide(in); d.Units == units && !d.AtMaximum {
		return nil
	}
	record, err := c.Store.Get(ctx, t)
	if err != nil {
		return err
	}
	in.State = record.Tracking
	switch d := tracking.Decide(in); {
	case d.Units != units:
		seen.units, seen.since = d.Units, end
		return c.scale(ctx, t, d, cause(t, d.Units > units))
	case d.AtMaximum && !record.AtMaximum:
		return c.Store.Update(ctx, t, func(r *store.Record) error {
			r.Add(store.Activity{Time: c.Now(), Description: "Attempting to scale out", Cause: cause(t, true), Failed: true, Maximum: t.MaxUnits})
			return nil
		})
	}
	return nil
}

func cause(t store.Target, out bool) string {
	if out {
		return "utilization above the target triggered policy " + t.Policy.Name
	}
	return "utilization below the target triggered policy " + t.Policy.Name
}

func (c *Controller) scale(ctx context.Context, t store.Target, d tracking.Decision, cause string) error {
	table, err := c.Tables.ScaleCapacity(ctx, t.Table, t.ScalingDimension, d.Units)
	if err != nil {
		return err
	}
	err = c.Store.Update(ctx, t, func(r *store.Record) error {
		r.Tracking = d.State
		r.Add(c.scaled(t, d.Units, cause))
		return nil
	})
	// Bounds that were set after the decision have not been applied to its result.
	if after, ok := t.In(table); ok && after.Bounds() != t.Bounds() {
		err = errors.Join(err, c.ApplyBounds(ctx, after))
	}
	return err
}
