package strong

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/replication/strong/internal/tunnel"
	"github.com/roundtabledb/roundtable/storage"
)

// regionsOf returns the sorted regions that store a table, including the witness.
func regionsOf(s *catalog.Strong) []string {
	regions := slices.Clone(s.Regions)
	if s.Witness != "" {
		regions = append(regions, s.Witness)
	}
	slices.Sort(regions)
	return regions
}

func inUseError() error {
	return storage.Errorf(storage.ResourceInUse, "The resource which you are attempting to change is in use.")
}

// Table returns the multi-region cluster's record of a table, with its partitions, or nil
// if it is unavailable.
func (m *Manager) Table(t *catalog.Table) *catalog.Table {
	_, shared, _ := m.nodes.Find(t)
	return shared
}

// replicas keeps the region's record of each strong table consistent with its cluster's.
type replicas struct {
	site
	nodes *embedded.Supervisor
	// update is Options.Update.
	update func(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error)
}

// reconcileReplica reconciles the region's record of a table with the multi-region cluster's.
func (r *replicas) reconcileReplica(ctx context.Context, t *catalog.Table, l *embedded.Node, j *tableJob) error {
	if _, ok := l.Catalog().State().TableByID(t.Strong.ID); !ok {
		if err := l.Catalog().Refresh(ctx); err != nil {
			return err
		}
	}
	shared, ok := l.Catalog().State().TableByID(t.Strong.ID)
	switch {
	case !ok || shared.Status == catalog.Deleting:
		return r.updateLocal(ctx, t, func(t *catalog.Table) { t.Status = catalog.Deleting })
	case shared.Status == catalog.Creating:
		return nil
	case !slices.Contains(shared.Strong.Regions, r.region) && !t.DeletionProtection:
		return r.updateLocal(ctx, t, func(t *catalog.Table) {
			if !t.DeletionProtection {
				t.Status = catalog.Deleting
			}
		})
	}
	if shared.Moving() != nil {
		return r.syncFromCluster(ctx, t, l)
	}
	if origin, overdue := r.overdue(shared); overdue {
		return discard(ctx, l, shared, origin)
	}
	if t.Status == catalog.Creating && len(shared.Strong.Regions) > 1 && !shared.Strong.Serves(r.region) {
		if err := r.nodesJoined(ctx, l); err != nil {
			return err
		}
	}
	if t.Status == catalog.Updating && !shared.Strong.Settled() {
		if err := r.abandonReplicas(ctx, t, shared, l, j); err != nil {
			return err
		}
	}
	t, unprotected := r.syncProtection(ctx, t, shared, l)
	if err := r.publishReplica(ctx, t, shared, l); err != nil {
		return err
	}
	return cmp.Or(r.syncFromCluster(ctx, t, l), unprotected)
}

// publishReplica records in the cluster that this region's replica is serving, and whether it has
// deletion protection. A replica that was protected concurrently with its removal is added
// back.
func (r *replicas) publishReplica(ctx context.Context, t, shared *catalog.Table, l *embedded.Node) error {
	self := r.region
	s := shared.Strong
	if slices.Contains(s.Regions, self) && s.Serves(self) && slices.Contains(s.Protected, self) == t.DeletionProtection && !r.retentionDiffers(t, shared) {
		return nil
	}
	_, err := l.UpdateTable(ctx, shared.Name, func(now *catalog.Table) error {
		if now.ID != shared.ID || now.Status == catalog.Deleting || now.Moving() != nil || !slices.Contains(now.Strong.Regions, self) && !t.DeletionProtection {
			return errSuperseded
		}
		r.shareRetention(t, now)
		now.Strong.Regions, now.Strong.Ready = insertSorted(now.Strong.Regions, self), insertSorted(now.Strong.Ready, self)
		now.Strong.Protected = slices.DeleteFunc(now.Strong.Protected, func(region string) bool { return region == self })
		if t.DeletionProtection {
			now.Strong.Protected = insertSorted(now.Strong.Protected, self)
		}
		return nil
	})
	return err
}

// insertSorted adds a region to a sorted list, unless it is present.
func insertSorted(regions []string, region string) []string {
	at, found := slices.BinarySearch(regions, region)
	if found {
		return regions
	}
	return slices.Insert(regions, at, region)
}

// syncFromCluster copies a table's shared fields from the cluster's catalog to the region's.
func (r *replicas) syncFromCluster(ctx context.Context, t *catalog.Table, l *embedded.Node) error {
	shared, ok := l.Catalog().State().TableByID(t.Strong.ID)
	if !ok || sharedFieldsEqual(t, mergedRecord(r.region, t, shared)) {
		return nil
	}
	// A stale record must not undo a change that UpdateTable has already made in both catalogs.
	if err := l.Catalog().Refresh(ctx); err != nil {
		return err
	}
	if shared, ok = l.Catalog().State().TableByID(t.Strong.ID); !ok || !r.mayFollow(shared) {
		return nil
	}
	return r.updateLocal(ctx, t, func(now *catalog.Table) {
		if sharedFieldsEqual(now, t) {
			*now = *mergedRecord(r.region, now, shared)
		}
	})
}

// mayFollow reports whether the region may copy the cluster's record. It must not adopt another
// region's move, nor show a table as regional just before its own move begins.
func (r *replicas) mayFollow(shared *catalog.Table) bool {
	if m := shared.Moving(); m != nil {
		return m.Region == r.region
	}
	return !lastReplica(r.region, shared.Strong)
}

// updateLocal updates the region's record of a table, unless the table was replaced. A moving
// table no longer depends on the cluster's record, and is left alone.
func (r *replicas) updateLocal(ctx context.Context, t *catalog.Table, change func(*catalog.Table)) error {
	_, err := r.regional.UpdateTable(ctx, t.Name, func(now *catalog.Table) error {
		if now.ID == t.ID && now.Strong != nil && now.Strong.ID == t.Strong.ID && now.Moving() == nil {
			change(now)
		}
		return nil
	})
	return err
}

// adoptTable creates the region's record for a table of the cluster. If the table was deleted
// here and has no other replica, it deletes the cluster's record instead.
func (r *replicas) adoptTable(ctx context.Context, shared *catalog.Table, l *embedded.Node) error {
	if origin, overdue := r.overdue(shared); shared.Status == catalog.Creating && !overdue && origin != r.region {
		return nil
	}
	if err := r.regional.Catalog().Refresh(ctx); err != nil {
		return err
	}
	if err := l.Catalog().Refresh(ctx); err != nil {
		return err
	}
	shared, ok := l.Catalog().State().TableByID(shared.ID)
	if !ok || !hasReplica(shared, r.region) {
		return nil
	}
	named := r.state().Tables[shared.Name]
	origin, overdue := r.overdue(shared)
	switch {
	case named != nil && named.Strong != nil && named.Strong.ID == shared.ID:
		return nil
	case overdue || origin == r.region && uncommitted(shared.Strong, origin):
		return discard(ctx, l, shared, origin) // the conversion was rolled back
	case shared.Status == catalog.Creating:
		return nil
	case slices.Equal(shared.Strong.Ready, []string{r.region}) && len(shared.Strong.Regions) == 1 && !lostDuringMove(r.state(), shared):
		_, err := l.UpdateTable(ctx, shared.Name, func(now *catalog.Table) error {
			if now.ID == shared.ID {
				now.Status = catalog.Deleting
			}
			return nil
		})
		return err
	case named != nil:
		return r.refuseReplica(ctx, shared, named, l)
	}
	replica := &catalog.Table{Table: sharedFields(&shared.Table), Strong: shared.Strong.Clone(), Epoch: shared.Epoch}
	replica.InheritedTags = shared.InheritedTags
	if err := restoreProtection(replica, shared, r.region); err != nil {
		return err
	}
	applyCapacity(replica, r.region)
	showExtensions(replica)
	_, err := r.regional.Tables.Create(ctx, replica)
	return err
}

// replicasReady checks that all other regions have created their replica.
func (r *replicas) replicasReady(shared *catalog.Table) error {
	switch {
	case shared.ConversionError != "":
		return abortError{errors.New(shared.ConversionError)}
	case shared.Status == catalog.Deleting:
		return abortError{errors.New("another region timed out waiting for this one")}
	case shared.Status == catalog.Creating:
		return errNoLeaders
	}
	for _, region := range shared.Strong.Regions {
		if region != r.region && !shared.Strong.Serves(region) {
			return waitError{fmt.Errorf("the replica in region %s is not ready", region)}
		}
	}
	return nil
}

// nodesJoined checks that each live node of this region has the current catalog and has joined the
// multi-region cluster, so that all of them serve a table once it is ACTIVE.
func (r *replicas) nodesJoined(ctx context.Context, l *embedded.Node) error {
	// The revision is fixed while nodes catch up. In a busy catalog they never have the latest one.
	revision := r.state().Revision
	nodes := r.regional.StatusCollector.RegionWithUsage(ctx)
	outdated := func(n status.Node) bool { return n.Reachable && n.Catalog < revision }
	pause := loop.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	for try := 0; try < 5 && slices.ContainsFunc(nodes, outdated); try++ {
		if !pause.Sleep(ctx) {
			return context.Cause(ctx)
		}
		nodes = r.regional.StatusCollector.RegionWithUsage(ctx)
	}
	joined := l.StatusCollector.RegionWithUsage(ctx)
	for _, n := range nodes {
		address := tunnel.Address{Node: n.ID, Region: r.region}.String()
		switch {
		case !n.Reachable:
		case outdated(n):
			return waitError{fmt.Errorf("node %s has an outdated catalog", n.ID)}
		case n.Leaving == "" && !slices.ContainsFunc(joined, func(e status.Node) bool { return e.Reachable && e.Address == address }):
			return waitError{fmt.Errorf("node %s has not joined the multi-region cluster", n.ID)}
		}
	}
	return nil
}
