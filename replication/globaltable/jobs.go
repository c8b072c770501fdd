package globaltable

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

const (
	// jobEvery is how often the coordinator looks for work, besides at every
	// change; jobTimeout bounds one round.
	jobEvery   = time.Second
	jobTimeout = 30 * time.Second
	// farewell is how long a region that leaves tries to tell another member,
	// and how long the others wait to hear that a removed one has gone. After
	// that it goes on without; the news arrives when the regions meet again.
	farewell = time.Minute
)

// work does the jobs of the region's global tables while this node is the
// coordinator.
func (m *Manager) work(ctx context.Context) {
	leader.Loop{Leads: m.options.Coordinator, Schedule: loop.Wakeups(ctx, jobEvery, m.options.Catalog.Changed), Timeout: jobTimeout}.Run(ctx, m.round)
}

// round carries every global table one step on.
func (m *Manager) round(ctx context.Context) {
	s := m.options.Catalog.State()
	m.syncSettings(ctx, s)
	m.mergeTags.activateMergeTags(ctx, s)
	for _, name := range s.TableNames() {
		t := s.Tables[name]
		if t.Global == nil || t.Status == catalog.Deleting {
			continue
		}
		if err := m.step(ctx, t); err != nil && ctx.Err() == nil {
			m.options.Logger.Warn("globaltable: failed to reconcile a table, will retry", "table", name, "error", err)
		}
	}
	m.ttl.acknowledgeTTL(ctx, s)
}

// step does what can be done for one table.
func (m *Manager) step(ctx context.Context, t *catalog.Table) error {
	self := t.Global.Members[m.options.Self]
	if !self.Present {
		return m.leave(ctx, t)
	}
	if err := m.drains.announceDrains(ctx, t); err != nil {
		return err
	}
	if self.Status == catalog.ReplicaCreating && self.Draining() {
		return m.backfills.acceptCancellation(ctx, t)
	}
	if self.Status == catalog.ReplicaCreating {
		return m.backfills.activate(ctx, t)
	}
	if t.Parting {
		return m.detach(ctx, t)
	}
	for region, member := range t.Global.Members {
		var err error
		switch {
		case region == m.options.Self:
		case member.Present && member.Status == catalog.ReplicaCreating:
			err = m.backfills.confirmBackfill(ctx, t, region)
		case member.Draining():
			err = m.drains.watchDrain(ctx, t, region)
		case !member.Present && member.Status == catalog.ReplicaDeleting:
			err = m.forget(ctx, t, region)
		}
		if err != nil {
			return err
		}
	}
	if err := m.drains.drain(ctx, t); err != nil {
		return err
	}
	return m.gc.advanceGC(ctx, t)
}

// leave deletes this region's table, once another member knows that it left.
func (m *Manager) leave(ctx context.Context, t *catalog.Table) error {
	self := t.Global.Members[m.options.Self]
	last := len(t.Global.Others(m.options.Self)) == 0
	told := last || m.knows(t.Global.ID, self.Version) || m.removals.overdue(self.Version)
	switch {
	case !m.backfills.hasServed(t): // it has no writes of its own, and must not outlive its backfill
	case keeps(t, m.options.Self):
		if self.Version.Region == m.options.Self && !told {
			return nil
		}
		return m.part(ctx, t)
	case orphaned(t.Global, m.options.Self):
		return m.stay(ctx, t)
	case self.Version.Region != m.options.Self:
		return m.drains.rejoinToDrain(ctx, t)
	}
	if !told {
		return nil
	}
	m.options.Logger.Info("globaltable: leaving the global table", "table", t.Name, "id", t.Global.ID)
	return m.updater.update(ctx, t, func(t *catalog.Table) error {
		if t.Global.Members[m.options.Self].Version != self.Version {
			return errUnchanged
		}
		t.Status = catalog.Deleting
		return nil
	})
}

// detach takes this region out of a global table whose replica it keeps, as soon as all others
// have what was written here.
func (m *Manager) detach(ctx context.Context, t *catalog.Table) error {
	if m.drains.succeeds(t.Global) != "" {
		return nil
	}
	set := t.Global.ReplicaSetID()
	for _, region := range t.Global.Others(m.options.Self) {
		ready, err := m.progress.allSending(ctx, t, region, func(p Progress) bool { return p.Set == set && done(p) })
		if err != nil || !ready {
			return err
		}
	}
	joined := t.Global.Members[m.options.Self].Version
	return m.updater.update(ctx, t, func(t *catalog.Table) error {
		if !t.Parting || t.Global.Members[m.options.Self].Version != joined {
			return errUnchanged
		}
		t.Parting = false
		t.Global.Members[m.options.Self] = removed(t.Global, m.options.Self, m.options.Now().UnixMilli(), catalog.ReplicaDetached)
		return nil
	})
}

// keeps reports whether a region was removed from a table that it must not
// delete: it wants to keep it, nobody asked it, or its protection came in the same moment.
func keeps(t *catalog.Table, region string) bool {
	self := t.Global.Members[region]
	switch {
	case !self.Present && self.Status == catalog.ReplicaDetached:
		return true
	case self.Present || self.Version.Region == region:
		return false
	}
	return t.DeletionProtection && !orphaned(t.Global, region)
}

// part makes this region's copy of a global table one of its own.
func (m *Manager) part(ctx context.Context, t *catalog.Table) error {
	m.options.Logger.Warn("globaltable: replica was removed from the global table and is kept as a regional table", "table", t.Name, "id", t.Global.ID)
	id := uuid.NewString()
	return m.updater.update(ctx, t, func(t *catalog.Table) error {
		if !keeps(t, m.options.Self) {
			return errUnchanged
		}
		by, now := t.Global.Members[m.options.Self].Version.Region, m.options.Now().UnixMilli()
		t.Global = alone(t.Global, id, m.options.Self, now)
		if t.Status == catalog.Creating {
			t.Global.Invite(m.options.Self, by, now) // a backfill without sources, for the operator to end
		}
		t.Disassociable = false
		return nil
	})
}

// stay takes back a removal that would have left no replica at all. The region
// becomes a new member, to which the others ship everything again.
func (m *Manager) stay(ctx context.Context, t *catalog.Table) error {
	m.options.Logger.Warn("globaltable: keeping a removed replica, because it is the last one", "table", t.Name, "id", t.Global.ID)
	return m.updater.update(ctx, t, func(t *catalog.Table) error {
		if !orphaned(t.Global, m.options.Self) {
			return errUnchanged
		}
		t.Global.Members[m.options.Self] = m.drains.reinstated(t)
		return nil
	})
}

// heard notes what another region's view says of this region's membership.
func (m *Manager) heard(region string, v view) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range v.Tables {
		if r.Global.Members[region].Present {
			m.mu.heard[r.Global.ID] = r.Global.Members[m.options.Self].Version
		}
	}
}

func (m *Manager) knows(globalID string, v hlc.Version) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	heard, ok := m.mu.heard[globalID]
	return ok && !v.Newer(heard)
}

// forget waits no longer for a removed member that is not heard of.
func (m *Manager) forget(ctx context.Context, t *catalog.Table, region string) error {
	removed := t.Global.Members[region].Version
	if !m.removals.overdue(removed) {
		return nil
	}
	m.options.Logger.Warn("globaltable: a removed region does not respond; completing the removal without it", "table", t.Name, "remote_region", region)
	return m.updater.update(ctx, t, func(t *catalog.Table) error {
		member := t.Global.Members[region]
		if member.Version != removed || member.Status != catalog.ReplicaDeleting {
			return errUnchanged
		}
		member.Status = ""
		t.Global.Members[region] = member
		return nil
	})
}
