package globaltable

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// AddReplica invites a region to a table, which becomes a global table if it
// is not one yet. When it returns nil the decision is recorded; the rest
// happens by and by. Errors have DynamoDB's texts for the Create action of
// UpdateTable's ReplicaUpdates, as observed on the service.
func (m *Manager) AddReplica(ctx context.Context, table, region string, own schema.Overrides) error {
	if err := m.checkRegion(region); err != nil {
		return err
	}
	// Looked at before the other region is asked, and again when it counts.
	if t, ok := m.options.Catalog.State().Tables[table]; ok {
		if err := addable(t, region); err != nil {
			return err
		}
		if err := m.checkAbsent(ctx, table, region); err != nil {
			return err
		}
		if m.options.CheckTime != nil {
			if err := m.options.CheckTime(ctx, region); err != nil {
				return m.peers.explainCall(region, err)
			}
		}
	}
	_, err := m.options.Tables.UpdateTable(ctx, table, func(t *catalog.Table) error {
		if err := cmp.Or(addable(t, region), m.checkNoGuests(t, region)); err != nil {
			return err
		}
		now := m.options.Now().UnixMilli()
		if t.Global == nil {
			found(t, m.options.Self, now)
		}
		if !t.Global.Shared(m.options.Self) {
			clearOverrides(t.Global, m.options.Self, t.Global.Next(m.options.Self, now)) // the table is what it is here
		}
		m.updater.date(t)
		offerTags(t, region, t.Global.Next(m.options.Self, now))
		t.Global.Invite(region, m.options.Self, now)
		clearOverrides(t.Global, region, t.Global.Next(m.options.Self, now))
		clearProtection(t.Global, region, t.Global.Next(m.options.Self, now))
		m.scaling.shareScaling(t, region)
		override(t, region, own, t.Global.Next(m.options.Self, now))
		t.Status = catalog.Updating
		return nil
	})
	return err
}

// addable reports whether a region can be invited to a table.
func addable(t *catalog.Table, region string) error {
	if t.Global != nil && t.Global.Members[region].Present {
		return alreadyThere(t.Name)
	}
	if t.Status != catalog.Active {
		return inUse()
	}
	return checkWriteRegionRemains(t)
}

// checkNoGuests refuses to add or remove the replica of a region that serves another replica's clients at the global
// endpoint. Their requests would change regions without waiting for their last writes.
func (m *Manager) checkNoGuests(t *catalog.Table, region string) error {
	members := map[string]catalog.Member{m.options.Self: {Present: true}}
	if t.Global != nil {
		members = t.Global.Members
	}
	if members[region].Present && !members[region].Serving() {
		return nil
	}
	assignments := m.options.Catalog.State().Assignments
	for _, home := range slices.Sorted(maps.Keys(assignments)) {
		if a := assignments[home]; home != region && members[home].Present && (a.Server == region || a.To == region) {
			return storage.Errorf(storage.ResourceInUse, "Region %s serves the clients of %s at the global endpoint, so its replica of table %s cannot be added or removed. "+
				"Resume %[2]s, or delete the replica in %[2]s first.", region, home, t.Name)
		}
	}
	return nil
}

// RemoveReplica removes a region from a global table; its copy of the table is
// drained and deleted. The region is asked first, and nothing is removed while it does not
// answer. When it returns nil the decision is recorded; the rest happens by and
// by. Errors have DynamoDB's texts for the Delete action of UpdateTable's
// ReplicaUpdates.
//
// A region that this one is not linked to any more cannot be asked. It is taken
// for lost, and its copy, should it still exist, is left to it. For a replica that is
// still being backfilled, see cancelBackfill.
func (m *Manager) RemoveReplica(ctx context.Context, table, region string) error {
	unlinked := m.checkRegion(region)
	if region == m.options.Self {
		return unlinked
	}
	var t *catalog.Table
	_, err := m.options.Tables.UpdateTable(ctx, table, func(current *catalog.Table) error {
		t = current
		if unlinked != nil {
			return cmp.Or(m.removable(t, region, true), errUnchanged)
		}
		return cmp.Or(m.removable(t, region, false), keepWriteRegion(t, region), m.checkNoGuests(t, region), errUnchanged)
	})
	switch {
	case unlinked != nil && (t == nil || t.Global == nil || !t.Global.Members[region].Present):
		return unlinked
	case !errors.Is(err, errUnchanged):
		return err
	case t.Global.Members[region].Status == catalog.ReplicaCreating:
		return m.cancelBackfill(ctx, t, region)
	case unlinked != nil:
		return m.dismiss(ctx, t, region, catalog.ReplicaDetached)
	}
	consent, decided, err := m.ask(ctx, t, region, m.options.Self < region)
	if err != nil {
		return err
	}
	if consent == link.Granted {
		err = m.requestDrain(ctx, t, region, decided)
	} else {
		err = m.dismiss(ctx, t, region, catalog.ReplicaDeleting)
	}
	if decided {
		return nil // it is decided, and the region tells of it itself
	}
	return err
}

// cancelBackfill removes another region whose replica is CREATING. A new replica has neither writes
// nor deletion protection, so its region is not asked and may be unreachable. If it has become ACTIVE
// in the meantime, it rejoins to drain.
func (m *Manager) cancelBackfill(ctx context.Context, t *catalog.Table, region string) error {
	status := catalog.ReplicaDeleting
	switch again := rejoined(region, t.Global.Members[region]); {
	case again && !m.Linked(region):
		status = catalog.ReplicaDetached
	case again:
		if _, _, err := m.ask(ctx, t, region, true); err != nil {
			return err
		}
	case !m.Linked(region) || !m.options.Link(region).Up():
		status = "" // no confirmation can arrive
	}
	return m.recordRemoval(ctx, t, region, !m.Linked(region), func(g *catalog.Global) catalog.Member {
		return removed(g, m.options.Self, m.options.Now().UnixMilli(), status)
	})
}

// removable reports whether this region can remove another from a table. A replica that is
// not complete waits for all others, so that those which are lost must be removable. The
// same holds while the table waits for a drain or for another replica's backfill, which can also
// be canceled.
func (m *Manager) removable(t *catalog.Table, region string, lost bool) error {
	if len(t.Global.Others(m.options.Self)) == 0 {
		// Terraform looks for this text. It deletes a table's replicas again before the table.
		return storage.Validationf("Replica specified in the Replica Update or Replica Delete action of the request was not found.")
	}
	if !t.Global.Members[region].Present || t.Global.Members[region].Draining() && !lost {
		return noMember(region)
	}
	self, waits := t.Global.Members[m.options.Self], t.Status == catalog.Creating || !t.Global.Settled(m.options.Self)
	cancels := t.Status == catalog.Updating && t.Global.Members[region].Status == catalog.ReplicaCreating
	if t.Status != catalog.Active && !(lost && waits) && !cancels || !self.Present || self.Draining() {
		return inUse()
	}
	return nil
}

func noMember(region string) error {
	return storage.Validationf("Update global table operation failed because one or more replicas were not part of the global table. Please retry the request without these replicas: [%s].", region)
}

// dismiss records the removal of a region, if that is still the member that it
// is in t.
func (m *Manager) dismiss(ctx context.Context, t *catalog.Table, region, status string) error {
	return m.recordRemoval(ctx, t, region, status == catalog.ReplicaDetached, func(g *catalog.Global) catalog.Member {
		return removed(g, m.options.Self, m.options.Now().UnixMilli(), status)
	})
}

// requestDrain records that a region is to drain and leave, or has started to.
func (m *Manager) requestDrain(ctx context.Context, t *catalog.Table, region string, started bool) error {
	request := func(g *catalog.Global) catalog.Member {
		member := g.Members[region]
		if !member.Drain.Started {
			member.Drain.Request, member.Drain.Started = g.Next(m.options.Self, m.options.Now().UnixMilli()), started
		}
		return member
	}
	if !started {
		return m.recordRemoval(ctx, t, region, false, request)
	}
	// The region may have told of its drain already. Clients still wait for the table to be ACTIVE.
	return m.updater.updateMember(ctx, t, region, func(t *catalog.Table, member *catalog.Member) error {
		*member = request(t.Global)
		if t.Status == catalog.Active {
			t.Status = catalog.Updating
		}
		return nil
	})
}

func (m *Manager) recordRemoval(ctx context.Context, t *catalog.Table, region string, lost bool, next func(*catalog.Global) catalog.Member) error {
	member := t.Global.Members[region].Version
	_, err := m.options.Tables.UpdateTable(ctx, t.Name, func(t *catalog.Table) error {
		if err := m.removable(t, region, lost); err != nil {
			return err
		}
		if t.Global.Members[region].Version != member {
			return inUse()
		}
		t.Global.Members[region] = next(t.Global)
		if t.Status == catalog.Active {
			t.Status = catalog.Updating
		}
		return nil
	})
	return err
}

// ask asks a region to leave a table, and reports whether it has recorded that.
// Where two regions remove each other at the same moment, both removals are
// decided by the catalog of the one whose name comes first, so that only one of
// them is. So that region is asked to leave, and the other only whether it would.
func (m *Manager) ask(ctx context.Context, t *catalog.Table, region string, dryRun bool) (consent link.Consent, decided bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	consent, err = m.options.Link(region).Leave(ctx, t.Global.ID, dryRun)
	if err != nil {
		return consent, false, m.peers.explainCall(region, err)
	}
	return consent, consent == link.Granted && !dryRun, refusal(consent, t.Name, region)
}

// GiveUp answers another region that wants this one's replica of a global table
// removed: it leaves, if it may. With dryRun it only says whether it would.
func (m *Manager) GiveUp(ctx context.Context, from, globalID string, dryRun bool) (link.Consent, error) {
	t, ok := m.Table(globalID)
	if !ok {
		if err := m.options.Catalog.Refresh(ctx); err != nil {
			return link.NoResponse, err
		}
		if t, ok = m.Table(globalID); !ok {
			return link.Gone, nil
		}
	}
	consent := link.Gone
	// What counts is the record as it is when it is changed, not as this node
	// happens to know it: a table's protection holds at once.
	err := m.updater.update(ctx, t, func(t *catalog.Table) error {
		asker := t.Global.Members[from]
		if consent = m.consent(t); consent == link.Granted && (!asker.Present || asker.Draining() || m.checkNoGuests(t, m.options.Self) != nil) {
			consent = link.Busy
		}
		if dryRun || consent != link.Granted {
			return errUnchanged
		}
		m.depart(t, from)
		return nil
	})
	if err != nil && storage.KindOf(err) != storage.ResourceNotFound {
		return link.NoResponse, err
	}
	return consent, nil
}

// consent says whether this region may leave a table.
func (m *Manager) consent(t *catalog.Table) link.Consent {
	switch {
	case !t.Global.Members[m.options.Self].Present:
		return link.Gone
	case t.Status != catalog.Active && !m.backfills.cancelable(t):
		return link.Busy
	case t.DeletionProtection:
		return link.Protected
	}
	return link.Granted
}

// refusal is what DynamoDB says where a region does not leave.
func refusal(c link.Consent, table, region string) error {
	switch c {
	case link.Granted, link.Gone:
		return nil
	case link.Protected:
		return storage.Validationf("Cannot delete table %s in region %s because it has deletion protection enabled. Disable deletion protection first.", table, region)
	default:
		return inUse()
	}
}

// depart records that this region leaves a table, at the request of a region.
func (m *Manager) depart(t *catalog.Table, by string) {
	self, now := t.Global.Members[m.options.Self], m.options.Now().UnixMilli()
	if t.Status == catalog.Creating {
		t.Global.Members[m.options.Self] = m.backfills.endBackfill(t, by)
		return
	}
	self.CanDrain, self.Drain.Request, self.Drain.Started = true, t.Global.Next(by, now), true
	t.Global.Members[m.options.Self], t.Status = self, catalog.Updating
}

// Part begins to take this region out of a global table whose copy it keeps, as the Disassociate
// action of UpdateTable's ReplicaUpdates does.
func (m *Manager) Part(ctx context.Context, table string) error {
	_, err := m.options.Tables.UpdateTable(ctx, table, func(t *catalog.Table) error {
		switch {
		case t.Global == nil || !t.Global.Shared(m.options.Self):
			return noMember(m.options.Self)
		case t.Status != catalog.Active:
			return inUse()
		case !t.Disassociable:
			return storage.Validationf("Replica cannot be disassociated as it is currently protected against disassociation. Disable disassociation protection first.")
		}
		if err := cmp.Or(keepWriteRegion(t, m.options.Self), m.checkNoGuests(t, m.options.Self)); err != nil {
			return err
		}
		if a := m.options.Catalog.State().Assignments[m.options.Self]; a != nil && (a.Server != a.Region || a.To != "") {
			return storage.Errorf(storage.ResourceInUse, "Another region serves the clients of %s at the global endpoint, so this replica may lack their last writes. Resume %[1]s first.", a.Region)
		}
		t.Parting, t.Status = true, catalog.Updating
		return nil
	})
	return err
}

// Leave removes this region from a global table, drains and deletes its copy, as
// DeleteTable does on a replica. For a table that has no other replica it
// reports false and does nothing: delete it as any other table.
func (m *Manager) Leave(ctx context.Context, table string) (bool, error) {
	left := false
	_, err := m.options.Tables.UpdateTable(ctx, table, func(t *catalog.Table) error {
		left = false
		if t.Global == nil || len(t.Global.Others(m.options.Self)) == 0 {
			return errUnchanged
		}
		if consent := m.consent(t); consent != link.Granted {
			return cmp.Or(refusal(consent, t.Name, m.options.Self), inUse())
		}
		if err := m.checkNoGuests(t, m.options.Self); err != nil {
			return err
		}
		m.depart(t, m.options.Self)
		left = true
		return nil
	})
	if err != nil && !errors.Is(err, errUnchanged) {
		return false, err
	}
	return left, nil
}

// removed is a member that has just been removed.
func removed(g *catalog.Global, by string, nowMillis int64, status string) catalog.Member {
	return catalog.Member{Version: g.Next(by, nowMillis), Status: status}
}

func (m *Manager) checkRegion(region string) error {
	if region == m.options.Self {
		return storage.Validationf("Cannot add or delete the local region through ReplicaUpdates. Use CreateTable, DeleteTable, or UpdateTable as required.")
	}
	if !m.Linked(region) {
		all := slices.Sorted(slices.Values(append([]string{m.options.Self}, m.peers.remotes()...)))
		return storage.Validationf("Region %s is not supported. The latest version of global tables are only supported in the following regions: [%s]", region, strings.Join(all, ", "))
	}
	return nil
}

// Vacant says why another region cannot have a new replica of a table.
func (m *Manager) Vacant(ctx context.Context, table, region string) error {
	if err := m.checkRegion(region); err != nil {
		return err
	}
	return m.checkAbsent(ctx, table, region)
}

// ExistsIn reports whether a linked region answers that it has a table of that name.
func (m *Manager) ExistsIn(ctx context.Context, table, region string) bool {
	presence, err := m.PresenceIn(ctx, table, region)
	return err == nil && presence.Exists
}

// PresenceIn asks a linked region what it has under a table's name.
func (m *Manager) PresenceIn(ctx context.Context, table, region string) (link.Presence, error) {
	if !m.Linked(region) {
		return link.Presence{}, storage.Validationf("region %s is not linked", region)
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	return m.options.Link(region).Inquire(ctx, table)
}

// checkAbsent makes sure that the region has no table of that name, one that
// is being deleted included, and that the table's account is within its quotas there.
func (m *Manager) checkAbsent(ctx context.Context, table, region string) error {
	presence, err := m.options.Link(region).Inquire(ctx, table)
	if err != nil {
		return m.peers.explainCall(region, err)
	}
	if presence.Exists {
		return alreadyThere(table)
	}
	if presence.QuotaRefusal != "" {
		return storage.Errorf(storage.LimitExceeded, "%s", presence.QuotaRefusal)
	}
	return nil
}

// alreadyThere has the text of the service, its grammar included.
func alreadyThere(table string) error {
	return storage.Validationf("Failed to create a the new replica of table with name: '%s' because one or more replicas already existed as tables.", table)
}

func inUse() error {
	return storage.Errorf(storage.ResourceInUse, "The resource which you are attempting to change is in use.")
}
