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
func (sv *Supervisor) Inventory(ctx context.Context, strongCluster *catalog.StrongCluster, stopFor time.Duration, inspect func(*Node)) (disk *recovery.Inventory, err error) {
	done := make(chan struct{})
	call := func() {
		defer close(done)
		if stopFor > 0 {
			sv.stoppedUntil[strongCluster.Name] = time.Now().Add(stopFor)
			sv.stopEmbedded(strongCluster.Name)
		}
		if l := sv.Running(strongCluster.Name); l != nil {
			disk, err = l.Inventory()
			inspect(l)
		} else {
			disk, err = node.Inspect(sv.config(strongCluster, new(Node)))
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
func (sv *Supervisor) applyRecovery(ctx context.Context, strongCluster *catalog.StrongCluster) bool {
	name, plan := strongCluster.Name, strongCluster.Recovery
	if plan == nil || sv.applied[name] == plan.ID {
		return !time.Now().Before(sv.stoppedUntil[name])
	}
	sv.stopEmbedded(name)
	if time.Now().Before(sv.lastFailure(name).retry) {
		return false
	}
	err := node.ApplyRecovery(ctx, sv.config(strongCluster, new(Node)), plan, sv.options.Repair(strongCluster))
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
