package globaltable

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// Operators tell one region after another that a different cluster has become a region, so the sources of
// one backfill may send to different clusters. Beside its name, a source therefore adds NAME@ID to the member's
// Sources, with the ID of the cluster that it has backfilled.

// withTarget adds that entry to the sources that this region reports to another.
func (b *backfiller) withTarget(sources []string, region string) []string {
	if id := b.local.regionID(region); id != "" {
		return append(sources, b.local.self+"@"+id)
	}
	return sources
}

// reinvited reports whether a record may have an invitation by Reinvite for this region.
func (m *Manager) reinvited(r record) bool {
	self := r.Global.Members[m.options.Self]
	return r.Replaced && self.Present && self.Again && self.Status == catalog.ReplicaCreating
}

// reinvitationEntry is the entry of Sources, @ID, which says that this cluster had the table when it was invited
// again. If it lacks the table later, it has deleted it.
func (m *Manager) reinvitationEntry() string { return "@" + m.local.regionID(m.options.Self) }

// ackReinvitation adds that entry to the received record of a table that this region has.
func (m *Manager) ackReinvitation(r *record) {
	if m.reinvited(*r) {
		r.Global = r.Global.Clone()
		self := r.Global.Members[m.options.Self]
		self.Sources = union(self.Sources, []string{m.reinvitationEntry()})
		r.Global.Members[m.options.Self] = self
	}
}

// misdirected lists the present and former replicas that have sent a region's backfill to another cluster.
func (b *backfiller) misdirected(g *catalog.Global, region string) []string {
	id := b.local.regionID(region)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(g.Members)), func(source string) bool {
		return id == "" || !slices.ContainsFunc(g.Members[region].Sources, func(entry string) bool {
			filled, ok := strings.CutPrefix(entry, source+"@")
			return ok && filled != id
		})
	})
}

// mustRestart reports whether this region has to start another's backfill over, for itself or for a source that has left.
func (b *backfiller) mustRestart(g *catalog.Global, region string) bool {
	return slices.ContainsFunc(b.misdirected(g, region), func(source string) bool { return source == b.local.self || !g.Members[source].Present })
}

// keepIfAbandoned rewrites a received removal that another cluster, or a lost history, has made in this
// region's name. This table has not been drained, so it keeps its items as a regional table.
func (m *Manager) keepIfAbandoned(ctx context.Context, r *record) error {
	self := m.options.Self
	givenUp := func() bool {
		t, ok := m.Table(r.Global.ID)
		if !ok {
			return false
		}
		own, received := t.Global.Members[self], r.Global.Members[self]
		return own.Present && !received.Present && received.Version.Region == self && received.Version.Newer(own.Version)
	}
	if !givenUp() {
		return nil
	}
	if err := m.options.Catalog.Refresh(ctx); err != nil || !givenUp() {
		return err
	}
	r.Global = r.Global.Clone()
	r.Global.Members[self] = removed(r.Global, self, m.options.Now().UnixMilli(), catalog.ReplicaDetached)
	return nil
}

// stayDetached ignores the confirmation that this region's detached replica is gone. While the table is
// still here, only another cluster can have sent that.
func (m *Manager) stayDetached(own, merged *catalog.Global) {
	if self := own.Members[m.options.Self]; !self.Present && self.Status == catalog.ReplicaDetached && merged.Members[m.options.Self].Version == self.Version {
		merged.Members[m.options.Self] = self
	}
}

// reinviteAll implements Manager.Reinvite.
func (b *backfiller) reinviteAll(ctx context.Context, region string) error {
	for _, t := range b.local.globalTables() {
		if !t.Global.Members[region].Present {
			continue
		}
		if err := b.reinvite(ctx, t, region); err != nil {
			return fmt.Errorf("restart the backfill of table %s: %w", t.Name, err)
		}
	}
	return nil
}

func (b *backfiller) reinvite(ctx context.Context, t *catalog.Table, region string) error {
	return b.updater.update(ctx, t, func(t *catalog.Table) error {
		if !t.Global.Members[region].Present {
			return errUnchanged
		}
		t.Global.Invite(region, b.local.self, b.local.now().UnixMilli())
		member := t.Global.Members[region]
		member.Again = true
		t.Global.Members[region] = member
		return nil
	})
}
