package tables

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
)

const (
	// describeWait is how long DescribeTable waits for a table that is being created, updated or deleted. Nearly all
	// such changes finish within milliseconds, and an SDK waiter that sees one in progress polls again only after
	// 20 seconds.
	describeWait = 500 * time.Millisecond
	// promptWait is how long operations wait if the Prompt option is set. Slower work, such as adding a replica of a
	// large table, continues in the background.
	promptWait = 10 * time.Second
)

// settled waits until a table has no change in progress, and returns its record, or nil if it has been deleted.
// After timeout, or when ctx ends, it returns the current record.
func (a *Control) settled(ctx context.Context, t *catalog.Table, timeout time.Duration) *catalog.Table {
	if a.changed == nil || a.settledNow(t) {
		return t
	}
	trace.ExpectWait(ctx, timeout)
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		changed := a.changed()
		now, err := a.tables.Lookup(t.Name)
		switch {
		case err != nil || now.ID != t.ID:
			return nil
		case a.settledNow(now):
			return now
		}
		select {
		case <-changed:
		case <-timer.C:
			return now
		case <-ctx.Done():
			return now
		}
	}
}

func (a *Control) settledNow(t *catalog.Table) bool {
	return t.Status == catalog.Active && !a.describer.leaving(t) && t.Global.Settled(a.region)
}

// finish waits for the change that an operation started, if the Prompt option promises that to clients.
func (a *Control) finish(ctx context.Context, t *catalog.Table) *catalog.Table {
	if !a.prompt || a.indexDelay.Holds(t) {
		return t
	}
	if done := a.settled(ctx, t, promptWait); done != nil {
		return done
	}
	return t
}
