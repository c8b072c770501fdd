package globaltable

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// A replica is drained before it is deleted:
//
//  1. Its region starts the drain, and the leaders of its partitions fence them against writes.
//  2. Every complete replica that is not leaving enters itself as a successor: it promises not to
//     leave first. Nobody makes that promise after starting to drain, so no waits form a cycle.
//  3. The replica leaves once one successor has acknowledged everything up to the fences. That
//     region passes it on to the rest, like all states of removed regions.
//
// A drain has no timeout. Operators end one that cannot finish with ForceDelete or CancelDelete.

// reportEvery limits how often the progress of a drain is written to the catalog.
const reportEvery = 2 * time.Second

// drainer drains this region's replicas, and does its part in the drains of other regions. The state of
// a drain is in the catalog, so that the next coordinator can continue it.
type drainer struct {
	local    *localRegion
	peers    *peers
	updater  *updater
	progress senderProgress
	logger   *slog.Logger
	removals *removalTimer
}

// announceDrains tells the other regions that this one drains, and acknowledges their drains.
func (d *drainer) announceDrains(ctx context.Context, t *catalog.Table) error {
	if t.Global.Members[d.local.self].CanDrain {
		return nil
	}
	return d.updater.updateMember(ctx, t, d.local.self, func(_ *catalog.Table, self *catalog.Member) error {
		self.CanDrain = true
		return nil
	})
}

// watchDrain does this region's part in the drain of another.
func (d *drainer) watchDrain(ctx context.Context, t *catalog.Table, region string) error {
	drain := t.Global.Members[region].Drain
	switch {
	case !d.stays(t) || slices.Contains(drain.Successors, d.local.self):
		return nil
	case !drain.Started:
		return d.watchRequest(ctx, t, region)
	}
	return d.updater.updateMember(ctx, t, region, func(t *catalog.Table, member *catalog.Member) error {
		if !d.stays(t) {
			return errUnchanged
		}
		member.Drain.Successors = union(member.Drain.Successors, []string{d.local.self})
		return nil
	})
}

// watchRequest removes a region that does not start the drain requested of it. It rejoins to drain when it
// learns of that. A region that has never announced drains might not, so it is waited for.
func (d *drainer) watchRequest(ctx context.Context, t *catalog.Table, region string) error {
	if member := t.Global.Members[region]; !member.CanDrain || !d.removals.overdue(member.Drain.Request) {
		return nil
	}
	d.logger.Warn("globaltable: removing a replica that has not fenced its writes", "table", t.Name, "replica", region)
	return d.updater.updateMember(ctx, t, region, func(t *catalog.Table, member *catalog.Member) error {
		if member.Drain.Started || !d.stays(t) {
			return errUnchanged
		}
		*member = removed(t.Global, d.local.self, d.local.now().UnixMilli(), "")
		return nil
	})
}

// stays reports whether this region's replica is complete and not leaving.
func (d *drainer) stays(t *catalog.Table) bool {
	self := t.Global.Members[d.local.self]
	return self.Present && self.ReplicaStatus() == catalog.ReplicaActive && !t.Parting
}

// drain advances the drain of this region's replica.
func (d *drainer) drain(ctx context.Context, t *catalog.Table) error {
	g := t.Global
	self := g.Members[d.local.self]
	switch {
	case !self.Draining():
		return nil
	case !self.Drain.Started:
		return d.startDrain(ctx, t)
	case deletedEverywhere(g):
		return d.finishDrain(ctx, t)
	case self.Drain.Request.Region != d.local.self && stranded(g, d.local.self):
		d.logger.Warn("globaltable: replica deletion canceled, because no other replica would remain", "table", t.Name)
		return d.updater.updateMember(ctx, t, d.local.self, func(t *catalog.Table, self *catalog.Member) error {
			*self = d.reinstated(t)
			return nil
		})
	}
	h, err := d.bestHandover(ctx, t)
	if err != nil {
		return err
	}
	if h.detail == "" {
		h.detail = d.dependent(t)
	}
	if h.detail == "" {
		return d.finishDrain(ctx, t)
	}
	return d.report(ctx, t, h)
}

// startDrain accepts the request of another region. A replica whose deletion protection was
// enabled in the meantime becomes a table of its own instead.
func (d *drainer) startDrain(ctx context.Context, t *catalog.Table) error {
	return d.updater.updateMember(ctx, t, d.local.self, func(t *catalog.Table, self *catalog.Member) error {
		if self.Drain.Started {
			return errUnchanged
		}
		t.Status, t.Parting = catalog.Updating, t.Parting || t.DeletionProtection
		self.Drain.Started = !t.Parting
		return nil
	})
}

// deletedEverywhere reports whether DeleteTable was called on every replica, or in the region
// that had requested its deletion.
func deletedEverywhere(g *catalog.Global) bool {
	for region, member := range g.Members {
		if member.Present && member.Drain.Request.Region != region && !followed(g, member) {
			return false
		}
	}
	return true
}

// stranded reports whether a draining region has no successor and cannot get one.
func stranded(g *catalog.Global, region string) bool {
	return !slices.ContainsFunc(g.Others(region), func(other string) bool {
		return !g.Members[other].Draining() || slices.Contains(g.Members[region].Drain.Successors, other)
	})
}

// succeeds is a draining region that this one has promised to outlast, or "".
func (d *drainer) succeeds(g *catalog.Global) string {
	for _, region := range g.Others(d.local.self) {
		if slices.Contains(g.Members[region].Drain.Successors, d.local.self) {
			return region
		}
	}
	return ""
}

// dependent says which region still needs this replica, or "" if none does.
func (d *drainer) dependent(t *catalog.Table) string {
	if region := d.succeeds(t.Global); region != "" {
		return fmt.Sprintf("waiting for the replica in %s to be deleted first", region)
	}
	for _, region := range t.Global.Others(d.local.self) {
		member := t.Global.Members[region]
		if member.Status == catalog.ReplicaCreating && !slices.Contains(member.Sources, d.local.self) && d.blocker(t, region) == "" {
			// It would become ACTIVE before a successor has passed our items on.
			return fmt.Sprintf("waiting for the backfill of %s", region)
		}
	}
	return ""
}

// finishDrain takes this region out of the replica set, if that is still the one in t.
func (d *drainer) finishDrain(ctx context.Context, t *catalog.Table) error {
	d.logger.Info("globaltable: finished draining replica", "table", t.Name)
	set := t.Global.ReplicaSetID()
	return d.updater.updateMember(ctx, t, d.local.self, func(t *catalog.Table, self *catalog.Member) error {
		if t.Global.ReplicaSetID() != set {
			return errUnchanged
		}
		*self = removed(t.Global, d.local.self, d.local.now().UnixMilli(), catalog.ReplicaDeleting)
		return nil
	})
}

// report records the progress of the drain, for all regions to show.
func (d *drainer) report(ctx context.Context, t *catalog.Table, h handover) error {
	last, now := t.Global.Members[d.local.self].Drain.Report, d.local.now()
	if h.partial {
		h.unsent = max(h.unsent, last.Unsent)
	}
	if last.Unsent == h.unsent && last.Detail == h.detail || now.Sub(time.UnixMilli(last.Millis)).Abs() < reportEvery {
		return nil
	}
	next := catalog.DrainReport{Millis: max(now.UnixMilli(), last.Millis+1), Unsent: h.unsent, Total: max(last.Total, h.unsent), Detail: h.detail}
	d.logger.Info("globaltable: draining replica", "table", t.Name, "unsent", next.Unsent, "percent", next.Percent(), "state", h.detail, "last_error", h.lastError)
	return d.updater.updateMember(ctx, t, d.local.self, func(_ *catalog.Table, self *catalog.Member) error {
		if self.Drain.Report != last {
			return errUnchanged
		}
		self.Drain.Report = next
		return nil
	})
}

// reinstated is this region as a new member that keeps the table it has. An incomplete table is
// backfilled again.
func (d *drainer) reinstated(t *catalog.Table) catalog.Member {
	self := catalog.Member{
		Version: t.Global.Next(d.local.self, d.local.now().UnixMilli()), Present: true, Status: catalog.ReplicaActive, Again: true,
		CanDrain: true,
	}
	if t.Status == catalog.Creating {
		self.Status = catalog.ReplicaCreating
	}
	return self
}

// drainAsNewMember starts the drain of a replica that is no ACTIVE member. An incomplete table stays
// CREATING, so that it serves no clients.
func (d *drainer) drainAsNewMember(t *catalog.Table, request hlc.Version) catalog.Member {
	self := d.reinstated(t)
	// Only the backlog is to be sent. A sweep would bring back what others have deleted since.
	self.Status, self.Again, self.Drain = catalog.ReplicaActive, false, catalog.Drain{Request: request, Started: true}
	if t.Status != catalog.Creating {
		t.Status = catalog.Updating
	}
	return self
}

// forceDelete implements Manager.ForceDelete.
func (d *drainer) forceDelete(ctx context.Context, table, region string) error {
	return d.updater.applyOperatorAction(ctx, table, region, "force-delete", func(t *catalog.Table, member *catalog.Member) error {
		own, backfill := region == d.local.self, member.Present && member.Status == catalog.ReplicaCreating
		status := catalog.ReplicaDetached
		switch {
		case !own && !member.Present && member.Status == catalog.ReplicaDeleting:
			member.Status = ""
			return nil
		case !backfill && (!member.Draining() || own && !member.Drain.Started):
			return storage.Validationf("table %s has no replica in region %q that is being backfilled, or drained for deletion", table, region)
		case own && backfill && t.DeletionProtection:
			return refusal(link.Protected, table, region)
		case own:
			status = catalog.ReplicaDeleting
		case backfill && !rejoined(region, *member):
			status = ""
		}
		*member = removed(t.Global, d.local.self, d.local.now().UnixMilli(), status)
		return nil
	})
}

// cancelDelete implements Manager.CancelDelete.
func (d *drainer) cancelDelete(ctx context.Context, table, region string) error {
	if region != d.local.self {
		return storage.Validationf("only the region of a replica can cancel its deletion: this is %s, not %q", d.local.self, region)
	}
	return d.updater.applyOperatorAction(ctx, table, region, "cancel-delete", func(t *catalog.Table, self *catalog.Member) error {
		if !self.Draining() || !self.Drain.Started {
			return storage.Validationf("table %s has no replica in region %q that is being drained for deletion", table, region)
		}
		*self = d.reinstated(t)
		return nil
	})
}
