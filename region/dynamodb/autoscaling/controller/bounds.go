package controller

import (
	"context"
	"fmt"

	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
)

// applyNewBounds applies each setting of the bounds once, so that UpdateTable may leave them afterwards.
func (c *Controller) applyNewBounds(ctx context.Context, t store.Target) error {
	seen := c.targets[t.Key()]
	t, ok := c.current(t)
	if !ok || seen.applied == t.Bounds() {
		return nil
	}
	if _, scalable := c.Tables.ScaledUnits(t.Table, t.ScalingDimension); !scalable {
		return nil
	}
	r, err := c.Store.Get(ctx, t)
	if err != nil {
		return err
	}
	if r.Applied != t.Bounds() {
		// The record may be newer than the node's catalog.
		if err := c.Catalog.Refresh(ctx); err != nil {
			return err
		}
		if t, ok = c.current(t); !ok {
			return nil
		}
	}
	if r.Applied != t.Bounds() {
		if err := c.ApplyBounds(ctx, t); err != nil {
			return err
		}
	}
	seen.applied = t.Bounds()
	return nil
}

// ApplyBounds brings a target's capacity within its bounds, if it has provisioned capacity.
func (e Env) ApplyBounds(ctx context.Context, t store.Target) error {
	old, scalable := e.Tables.ScaledUnits(t.Table, t.ScalingDimension)
	if !scalable {
		return nil
	}
	var activity *store.Activity
	// The write capacity in effect may be another replica's, which ClampCapacity lowers too.
	if inEffect, _ := t.Table.ProvisionedUnits(t.ScalingDimension); max(old, inEffect) > t.MaxUnits {
		activity = new(e.scaled(t, t.MaxUnits, fmt.Sprintf("maximum capacity was set to %d", t.MaxUnits)))
	} else if old < t.MinUnits {
		activity = new(e.scaled(t, t.MinUnits, fmt.Sprintf("minimum capacity was set to %d", t.MinUnits)))
	}
	if activity != nil {
		if err := e.Tables.ClampCapacity(ctx, t.Table, t.ScalingDimension); err != nil {
			return err
		}
	}
	return e.Store.Update(ctx, t, func(r *store.Record) error {
		r.Applied = t.Bounds()
		if activity != nil {
			r.Add(*activity)
		}
		return nil
	})
}

// scaled returns the activity of a change of capacity.
func (e Env) scaled(t store.Target, units int64, cause string) store.Activity {
	what := fmt.Sprintf("read capacity units to %d.", units)
	if t.Write {
		what = fmt.Sprintf("write capacity units to %d.", units)
	}
	return store.Activity{Time: e.Now(), Description: "Setting " + what, Cause: cause, Message: "Successfully set " + what}
}
