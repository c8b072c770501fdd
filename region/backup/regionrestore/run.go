package regionrestore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// concurrency is how many tables are restored at a time. Each restore uses all nodes.
	concurrency = 8
	// The pause between polls grows while no table ends.
	minPause, maxPause = 100 * time.Millisecond, 2 * time.Second
	// retryTimeout is how long calls for a table may fail, which is enough for a node to restart.
	retryTimeout = 2 * time.Minute
)

// Run restores the plan's pending tables and resources, and calls progress after each round of polls.
// A table that fails does not stop the others. After an error, restores that have begun continue.
func Run(ctx context.Context, region Region, p *Plan, progress func()) error {
	failingSince := map[*Table]time.Time{}
	for pause := (loop.Backoff{Min: minPause, Max: maxPause}); ; {
		active := p.next()
		if len(active) == 0 {
			return runResources(ctx, region, p)
		}
		for _, t := range active {
			err := advance(ctx, region, t)
			switch {
			case err == nil:
				delete(failingSince, t)
			case ctx.Err() != nil:
				return ctx.Err()
			case failingSince[t].IsZero():
				failingSince[t] = time.Now()
			case time.Since(failingSince[t]) > retryTimeout:
				return fmt.Errorf("table %s: %w", t.Name, err)
			}
			if t.Ended() {
				pause.Reset()
			}
		}
		progress()
		if !pause.Sleep(ctx) {
			return ctx.Err()
		}
	}
}

// advance returns only errors that may be retried.
func advance(ctx context.Context, region Region, t *Table) (err error) {
	var status Status
	if t.State == Pending {
		status, err = region.Start(ctx, t.Source)
	} else {
		status, err = region.Poll(ctx, t.Name)
	}
	switch {
	case err == nil:
		t.Status = status
	case storage.KindOf(err) == storage.Validation:
		t.Status = Status{State: Failed, Reason: err.Error()}
	default:
		t.Reason = err.Error()
		return err
	}
	return nil
}

// Ended reports whether nothing more will happen to the table.
func (s Status) Ended() bool { return s.State != Pending && s.State != Restoring }

func (p *Plan) next() (tables []*Table) {
	for i := range p.Tables {
		if t := &p.Tables[i]; !t.Ended() && len(tables) < concurrency {
			tables = append(tables, t)
		}
	}
	return tables
}

// Count returns the number of tables in a state.
func (p *Plan) Count(state State) (n int) {
	for _, t := range p.Tables {
		if t.State == state {
			n++
		}
	}
	return n
}

// Outliers returns the tables whose items are, or will be, of another time than the common one.
// A transaction between one of them and any other table may be restored in part.
func (p *Plan) Outliers() (names []string) {
	for _, t := range p.Tables {
		if t.State != Skipped && t.State != Failed && !t.Time.IsZero() && !t.Time.Equal(p.Time) {
			names = append(names, t.Name)
		}
	}
	return names
}

// Inexact describes each table that may have existed at a time, but does not get its state of that time.
func (p *Plan) Inexact(at time.Time) (tables []string) {
	for _, t := range p.Tables {
		switch name := cmp.Or(t.Name, t.ID); {
		case t.Absent:
		case t.State == Skipped || t.State == Failed:
			tables = append(tables, name+": "+t.Reason)
		case t.Time.UnixMilli() != at.UnixMilli():
			tables = append(tables, name+": its items are of "+formatTime(t.Time.UnixMilli()))
		}
	}
	return tables
}
