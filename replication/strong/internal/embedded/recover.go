package embedded

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
)

// Inventory lists this process's copies of a cluster. If stopFor is positive, it first closes the
// node for that long or until there is a recovery plan. Otherwise it passes an open node to inspect.
func (sv *Supervisor) Inventory(ctx context.Context, multiRegion *catalog.StrongCluster, stopFor time.Duration, inspect func(*Node)) (disk *recovery.Inventory, err error) {
	done := make(chan struct{})
	call := func() {
		defer close(done)
		if stopFor > 0 {
			sv.stoppedUntil[multiRegion.Name] = time.Now().Add(stopFor)
			sv.stopEmbedded(multiRegion.Name)
		}
		if l := sv.Running(multiRegion.Name); l != nil {
			disk, err = l.Inventory()
			inspect(l)
		} else {
			disk, err = node.Inspect(sv.config(multiRegion, new(Node)))
		}
	}
	select {
	case sv.calls <- call:
		<-done
		return disk, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (sv *Supervisor) stopEmbedded(name string) {
	if l := sv.Running(name); l != nil {
		sv.closeEmbedded(l)
	}
}

// applyRecovery brings an embedded node's directory in line with the cluster's recovery plan, if
// there is one, and reports whether the node may run. It runs on the goroutine of Run.
func (sv *Supervisor) applyRecovery(ctx context.Context, multiRegion *catalog.StrongCluster) bool {
	name, plan := multiRegion.Name, multiRegion.Recovery
	if plan == nil || sv.applied[name] == plan.ID {
		return !time.Now().Before(sv.stoppedUntil[name])
	}
	sv.stopEmbedded(name)
	if time.Now().Before(sv.lastFailure(name).retry) {
		return false
	}
	err := node.ApplyRecovery(ctx, sv.config(multiRegion, new(Node)), plan, sv.options.Repair(multiRegion))
	if err != nil {
		if ctx.Err() == nil {
			sv.backOff(name, fmt.Errorf("apply the recovery plan: %w", err))
		}
		return false
	}
	sv.applied[name] = plan.ID
	delete(sv.stoppedUntil, name)
	return true
}
