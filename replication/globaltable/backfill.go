package globaltable

import (
	"context"
	"log/slog"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// This file decides when a backfill is complete, and ends those that are not. An incomplete table
// is CREATING and serves no clients. It becomes ACTIVE only through a complete backfill or an
// operator's AcceptIncomplete.

// backfiller tracks the backfill of this region's replicas, and confirms its part in those of other regions.
// The state of a backfill is in the catalog, so that the next coordinator can continue it.
type backfiller struct {
	local    *localRegion
	peers    *peers
	updater  *updater
	progress senderProgress
	logger   *slog.Logger
	// drains takes over an incomplete replica that is deleted while it has writes of its own.
	drains *drainer
	// deletionsApplied is Options.DeletionsApplied.
	deletionsApplied func(*catalog.Table) bool
}

// rejoined reports whether a region had been a member before, so that it may hold writes that no
// other region has.
func rejoined(region string, member catalog.Member) bool {
	return member.Again || member.Version.Region == region
}

// Refilling reports whether a region's replica is being backfilled because it has lost data.
func Refilling(g *catalog.Global, region string) bool {
	member := g.Members[region]
	return member.Present && member.Status == catalog.ReplicaCreating && rejoined(region, member)
}

// AwaitedRefills lists the regions that may have writes which a region is known to have lost, and have
// not sent them. Its backfill finishes without those that are being refilled themselves.
func AwaitedRefills(g *catalog.Global, region string) []string {
	target := g.Members[region]
	refilled := rejoined(region, target) && hasSources(g, region)
	return slices.DeleteFunc(g.Others(region), func(name string) bool {
		other := g.Members[name]
		holder := Refilling(g, region) && other.Status == catalog.ReplicaActive || refilled && other.Again && Refilling(g, name)
		return !holder || slices.Contains(target.Sources, name)
	})
}

// completeEarlierRefills adds a new replica to the Sources of the regions that were refilled before it joined.
// It has none of their lost writes, so AwaitedRefills must not list it if it is refilled itself one day.
func completeEarlierRefills(g *catalog.Global, added string) {
	self := g.Members[added]
	for _, region := range activeOthers(g, added) {
		if other := g.Members[region]; rejoined(region, other) && hasSources(g, region) && self.Version.Newer(other.Version) {
			other.Sources = union(other.Sources, []string{added})
			g.Members[region] = other
		}
	}
}

// hasSources reports whether any region has finished its part of a region's backfill.
func hasSources(g *catalog.Global, region string) bool {
	return slices.ContainsFunc(g.Members[region].Sources, func(entry string) bool { _, ok := g.Members[entry]; return ok })
}

// hasServed reports whether this region's table has ever been open to clients.
func (b *backfiller) hasServed(t *catalog.Table) bool {
	if t.Partial {
		return false
	}
	// The membership has to tell if a release before 1.0.0 has written the record.
	self := t.Global.Members[b.local.self]
	if t.Status != catalog.Creating || self.Again {
		return true
	}
	// A region invites itself to drain, after a forced recovery, and after a new bootstrap. Only the last
	// gives it a new table. Times alone cannot tell, because a fast clock leaves versions in the future.
	recovered := len(b.local.catalog.State().Region.Former) > 0 && t.CreatedMillis < self.Version.Time.Millis()
	return self.Present && self.Version.Region == b.local.self && (self.Draining() || recovered)
}

// noteRemoval preserves hasServed when another region's removal replaces this region's membership.
func (b *backfiller) noteRemoval(t *catalog.Table, merged *catalog.Global) {
	self := merged.Members[b.local.self]
	foreign := self.Version.Region != b.local.self || self.Status == catalog.ReplicaDetached // see keepIfAbandoned
	if !self.Present && foreign && t.Status == catalog.Creating && b.hasServed(t) {
		self.Again = true
		merged.Members[b.local.self] = self
	}
}

// pendingSources lists the regions that have yet to backfill a region. A new replica also waits for
// those that are being backfilled again, because only they send their own writes.
func pendingSources(g *catalog.Global, region string) []string {
	target := g.Members[region]
	return slices.DeleteFunc(g.Others(region), func(name string) bool {
		member := g.Members[name]
		source := member.Status == catalog.ReplicaActive || rejoined(name, member) && !rejoined(region, target)
		return !source || slices.Contains(target.Sources, name)
	})
}

// missingFormerMembers lists the former members whose writes have not been sent to a region.
func missingFormerMembers(g *catalog.Global, region string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(g.Members)), func(name string) bool {
		return g.Members[name].Present || slices.Contains(g.Members[region].Sources, name)
	})
}

// activeOthers lists the other regions with a complete replica.
func activeOthers(g *catalog.Global, region string) []string {
	return slices.DeleteFunc(g.Others(region), func(name string) bool { return g.Members[name].Status != catalog.ReplicaActive })
}

// backfilled reports whether this region has received the writes of all regions.
func (b *backfiller) backfilled(t *catalog.Table) bool {
	g := t.Global
	if len(pendingSources(g, b.local.self)) > 0 || b.sourcesLost(t) {
		return false
	}
	if MayHaveMissedDeletions(g, b.local.self) && b.deletionsApplied != nil && !b.deletionsApplied(t) {
		return false
	}
	if len(b.misdirected(g, b.local.self)) > 0 && len(activeOthers(g, b.local.self)) > 0 {
		return false
	}
	return len(missingFormerMembers(g, b.local.self)) == 0 || len(activeOthers(g, b.local.self)) == 0
}

// sourcesLost reports whether this region's first backfill cannot finish, because no complete replica is left.
func (b *backfiller) sourcesLost(t *catalog.Table) bool {
	g := t.Global
	self := g.Members[b.local.self]
	if !self.Present || self.Status != catalog.ReplicaCreating || b.hasServed(t) {
		return false
	}
	if len(activeOthers(g, b.local.self))+len(pendingSources(g, b.local.self)) > 0 {
		return false
	}
	return !hasSources(g, b.local.self) || len(missingFormerMembers(g, b.local.self))+len(b.misdirected(g, b.local.self)) > 0
}

// acceptIncomplete implements Manager.AcceptIncomplete.
func (b *backfiller) acceptIncomplete(ctx context.Context, table, region string) error {
	if region != b.local.self {
		return storage.Validationf("only the region of a replica can accept it as incomplete: this is %s, not %q", b.local.self, region)
	}
	return b.updater.applyOperatorAction(ctx, table, region, "accept-incomplete", func(t *catalog.Table, self *catalog.Member) error {
		if !b.sourcesLost(t) {
			return storage.Validationf("the replica of table %s in region %s is complete, or another replica can still backfill it", table, region)
		}
		self.Status = catalog.ReplicaActive
		return nil
	})
}

// cancelable reports whether this region's replica is incomplete, and can leave without losing writes.
func (b *backfiller) cancelable(t *catalog.Table) bool {
	return t.Status == catalog.Creating && !t.Global.Members[b.local.self].Drain.Started
}

// endBackfill returns this region's membership once a region has deleted its incomplete replica.
func (b *backfiller) endBackfill(t *catalog.Table, by string) catalog.Member {
	now := b.local.now().UnixMilli()
	if b.hasServed(t) {
		return b.drains.drainAsNewMember(t, t.Global.Next(by, now))
	}
	return removed(t.Global, b.local.self, now, catalog.ReplicaDeleting)
}

// activate makes this region's replica ACTIVE once it has everything, and once
// its own writes and deletes are kept for every other member.
func (b *backfiller) activate(ctx context.Context, t *catalog.Table) error {
	if !b.backfilled(t) {
		return nil
	}
	for _, region := range t.Global.Others(b.local.self) {
		ready, err := b.progress.allSending(ctx, t, region, begun)
		if err != nil || !ready {
			return err
		}
	}
	joined := t.Global.Members[b.local.self].Version
	b.logger.Info("globaltable: replica finished its backfill", "table", t.Name, "id", t.Global.ID)
	return b.updater.update(ctx, t, func(t *catalog.Table) error {
		self := t.Global.Members[b.local.self]
		if self.Version != joined || self.Status != catalog.ReplicaCreating || !b.backfilled(t) {
			return errUnchanged
		}
		if !b.hasServed(t) {
			completeEarlierRefills(t.Global, b.local.self)
		}
		self.Status = catalog.ReplicaActive
		t.Global.Members[b.local.self] = self
		return nil
	})
}

// confirmBackfill records that a new member has everything that this region can give it: its own writes, and
// those of the regions that have left.
func (b *backfiller) confirmBackfill(ctx context.Context, t *catalog.Table, region string) error {
	if b.mustRestart(t.Global, region) {
		return b.reinvite(ctx, t, region)
	}
	sent, set := append(missingFormerMembers(t.Global, region), b.local.self), t.Global.ReplicaSetID()
	if len(sent) == 1 && slices.Contains(t.Global.Members[region].Sources, b.local.self) {
		return nil
	}
	sent = b.withTarget(sent, region)
	ready, err := b.progress.allSending(ctx, t, region, func(p Progress) bool { return p.Set == set && p.CaughtUp })
	if err != nil || !ready {
		return err
	}
	joined := t.Global.Members[region].Version
	return b.updater.update(ctx, t, func(t *catalog.Table) error {
		member := t.Global.Members[region]
		if member.Version != joined || member.Status != catalog.ReplicaCreating {
			return errUnchanged
		}
		member.Sources = union(member.Sources, sent)
		t.Global.Members[region] = member
		return nil
	})
}

// refill implements Manager.Refill.
func (b *backfiller) refill(ctx context.Context, globalID, region string, joined hlc.Version) error {
	t, ok := b.local.table(globalID)
	if !ok {
		return nil
	}
	return b.updater.update(ctx, t, func(t *catalog.Table) error {
		member := t.Global.Members[region]
		if member.Version != joined || !member.Present || member.Status != catalog.ReplicaActive && member.Draining() {
			return errUnchanged
		}
		again := member.Status == catalog.ReplicaActive || member.Again
		t.Global.Invite(region, b.local.self, b.local.now().UnixMilli())
		member = t.Global.Members[region]
		member.Again = again
		t.Global.Members[region] = member
		if region == b.local.self && t.Status != catalog.Deleting {
			t.Status = catalog.Creating
		}
		return nil
	})
}
