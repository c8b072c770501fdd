package globaltable

import (
	"context"
	"errors"
	"log/slog"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
)

// updater changes the catalog records of global tables, and keeps their shared settings in agreement
// with their replica sets. It is safe for concurrent use.
type updater struct {
	local   *localRegion
	tables  Tables
	tags    *tagSync
	vectors *vectorSync
	scaling *scalingSync
	logger  *slog.Logger
}

// updateTable implements Manager.UpdateTable.
func (u *updater) updateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	return u.tables.UpdateTable(ctx, name, func(t *catalog.Table) error {
		u.date(t)
		before := t.Clone()
		shown, implicit := t.VisibleStream()
		if err := change(t); err != nil {
			return err
		}
		if t.Global == nil {
			return nil
		}
		fitIndexUnits(&t.Table)
		recordTargets(t.Global, u.local.self, before.Scaling, t.Scaling, u.local.nextVersion(t))
		endScaledCapacity(before, t, u.local.self, u.local.nextVersion(t))
		u.tags.recordTags(before, t)
		u.vectors.recordVectorIndexes(before, t)
		if open := t.OpenStream(); implicit && open != nil && *open == *shown {
			// Reading the implicit stream starts it. That must not override a client's choice elsewhere.
			seedSettings(t, u.local.self)
		}
		now := u.local.now()
		recordSettings(t, u.local.self, now.UnixMilli())
		// If a deleted index determined the type of a key, the remaining ones now record that type.
		recordSettings(t, u.local.self, now.UnixMilli())
		pruneDeletedIndexes(t.Global, t, now)
		u.local.recordProtection(before, t)
		return nil
	})
}

// date takes over into the replica set of a table what was changed of its settings.
func (u *updater) date(t *catalog.Table) {
	if t.Global != nil {
		seedSettings(t, u.local.self)
		recordSettings(t, u.local.self, u.local.now().UnixMilli())
		u.scaling.applyScaling(t)
		u.tags.syncTags(t)
		u.vectors.syncVectorIndexes(t)
		u.local.publishProtection(t)
	}
}

// update changes the record of a table, if it is still the same table.
func (u *updater) update(ctx context.Context, t *catalog.Table, change func(*catalog.Table) error) error {
	_, err := u.tables.UpdateTable(ctx, t.Name, func(current *catalog.Table) error {
		if current.ID != t.ID || current.Global == nil {
			return errUnchanged
		}
		u.date(current) // or the other regions' records would hide it
		if err := change(current); err != nil {
			return err
		}
		u.scaling.applyScaling(current)
		u.tags.syncTags(current)
		u.vectors.syncVectorIndexes(current)
		if current.Global != nil {
			u.local.publishProtection(current)
		}
		return nil
	})
	if errors.Is(err, errUnchanged) {
		return nil
	}
	return err
}

// updateMember changes a member of t's replica set, unless it was replaced meanwhile.
func (u *updater) updateMember(ctx context.Context, t *catalog.Table, region string, change func(*catalog.Table, *catalog.Member) error) error {
	joined := t.Global.Members[region].Version
	return u.update(ctx, t, func(t *catalog.Table) error {
		member := t.Global.Members[region]
		if member.Version != joined || t.Status == catalog.Deleting {
			return errUnchanged
		}
		if err := change(t, &member); err != nil {
			return err
		}
		t.Global.Members[region] = member
		return nil
	})
}

// applyOperatorAction applies an operator's action to a member, and logs it.
func (u *updater) applyOperatorAction(ctx context.Context, table, region, action string, change func(*catalog.Table, *catalog.Member) error) error {
	var unsent uint64
	_, err := u.tables.UpdateTable(ctx, table, func(t *catalog.Table) error {
		if t.Global == nil {
			return storage.Validationf("table %s has no replica in region %q", table, region)
		}
		u.local.publishProtection(t)
		member := t.Global.Members[region]
		unsent = member.Drain.Report.Unsent
		if err := change(t, &member); err != nil {
			return err
		}
		t.Global.Members[region] = member
		return nil
	})
	if err == nil {
		u.logger.Warn("globaltable: operator ended the wait for a replica", "table", table, "replica", region, "action", action, "unsent", unsent)
	}
	return err
}
