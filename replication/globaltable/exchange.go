package globaltable

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// record is one global table as regions tell each other of it.
type record struct {
	// Table is the schema that a region gives the table when it joins.
	Table  schema.Table    `json:"table"`
	Global *catalog.Global `json:"global"`
	// Each is Global's.
	Each map[string]catalog.Setting `json:"each,omitempty"`
	// Size is the sender's, if the recipient may have to create the table.
	Size tableSize `json:"size,omitzero"`
	// Replaced says that the sender first met the recipient's current cluster within restoreWindow, and
	// knew another one before.
	Replaced bool `json:"replaced,omitempty"`
	// Tags are the sender's, in case the recipient has to create the table.
	Tags inheritance `json:"tags,omitzero"`
}

// restoreWindow is ample time for a region that was bootstrapped again to hear of all its tables.
const restoreWindow = time.Hour

// recordOf leaves out what every region has for itself. A new replica takes the hash seed, so that
// anti-entropy repair can compare it range by range.
func recordOf(t *catalog.Table, region string) record {
	r := record{Table: *withoutOverrides(t, region), Global: t.Global, Each: t.Global.Each, Tags: inheritanceOf(t)}
	r.Table.ID, r.Table.CreatedMillis = "", 0
	r.Table.Tags, r.Table.DeletionProtection = nil, false
	r.Table.StreamTags, r.Table.InheritedTags = nil, nil
	return r
}

// recordFor is the record of a table that is sent to a region.
func (m *Manager) recordFor(t *catalog.Table, region string) record {
	r := recordOf(t, m.options.Self)
	if known := m.options.Catalog.State().Remotes[region]; known != nil {
		r.Replaced = m.options.Now().Sub(time.UnixMilli(known.AnewMillis)).Abs() < restoreWindow
	}
	switch member := t.Global.Members[region]; {
	case member.Present && member.Status == catalog.ReplicaCreating:
		r.Size = m.sizeOf(t)
	case !member.Present && member.Status == "" && member.Version.Region != region:
		// The others have stopped waiting for it, but the region itself has yet to delete its replica.
		member.Status, r.Global = catalog.ReplicaDeleting, t.Global.Clone()
		r.Global.Members[region] = member
	}
	return r
}

// Exchange answers a request of another region's metadata exchange (see view). It may
// run on any node.
func (m *Manager) Exchange(ctx context.Context, from string, tables []byte) ([]byte, error) {
	if m.options.Catalog.State().Revision == 0 {
		return nil, storage.Errorf(storage.Unavailable, "this node does not know the catalog yet")
	}
	var request view
	if err := json.Unmarshal(tables, &request); err != nil {
		return nil, fmt.Errorf("globaltable: region %s: %w", from, err)
	}
	invalid := m.dropInvalid(&request)
	if len(invalid) > 0 && len(request.Tables) == 0 {
		return nil, fmt.Errorf("globaltable: region %s: %w", from, summarize(invalid))
	}
	strangers, failures, err := m.adoptAll(ctx, request)
	if err != nil {
		return nil, err
	}
	reply := view{ClusterVersion: m.local.clusterVersion(), Tables: m.replyRecords(from, request, strangers)}
	if request.ListAfter != nil {
		reply.Digests, reply.More = m.listDigests(from, *request.ListAfter)
	}
	failures = append(failures, invalid...)
	for _, err := range failures[:min(len(failures), recordsPerPage)] {
		if failed, ok := errors.AsType[tableError](err); ok {
			reply.Failed = append(reply.Failed, tableError{Table: fmt.Sprintf("%.1024s", failed.Table), Cause: fmt.Sprintf("%.1024s", failed.Cause)})
		}
	}
	return json.Marshal(reply)
}

// dropInvalid removes the malformed records of a received view and prepares the others for merging.
func (m *Manager) dropInvalid(v *view) (failures []error) {
	v.Tables = slices.DeleteFunc(v.Tables, func(r record) bool {
		err := checkSettings(r.Each)
		if r.Global == nil || r.Global.ID == "" || r.Global.Members == nil {
			err = errors.New("no replica set")
		}
		if err != nil {
			failures = append(failures, tableError{r.Table.Name, err.Error(), err})
		} else {
			r.Global.Each = r.Each
		}
		return err != nil
	})
	return failures
}

// adoptAll takes in a view. It returns the records of tables that this region
// does not have, with what it has to say to them, and the errors of single tables.
func (m *Manager) adoptAll(ctx context.Context, v view) (strangers []record, failures []error, err error) {
	unknown := func(r record) bool { _, ok := m.Table(r.Global.ID); return !ok }
	if slices.ContainsFunc(v.Tables, unknown) {
		// Others act upon what this region does not have, so the newest catalog has to
		// say it. This node may have just started, and be behind.
		if err := m.options.Catalog.Refresh(ctx); err != nil {
			return nil, nil, fmt.Errorf("globaltable: %w", err)
		}
	}
	for _, r := range v.Tables {
		if err := ctx.Err(); err != nil {
			return nil, failures, err
		}
		stranger, err := m.adopt(ctx, r)
		if err != nil {
			failures = append(failures, tableError{r.Table.Name, err.Error(), err})
		}
		if stranger != nil {
			strangers = append(strangers, *stranger)
		}
	}
	return strangers, failures, nil
}

// errUnchanged ends an update that turned out to change nothing.
var errUnchanged = errors.New("globaltable: nothing to change")

// adopt takes in another region's record of a table.
func (m *Manager) adopt(ctx context.Context, r record) (stranger *record, err error) {
	t, ok := m.Table(r.Global.ID)
	if !ok {
		return m.adoptStranger(ctx, r)
	}
	if err := m.keepIfAbandoned(ctx, &r); err != nil {
		return nil, err
	}
	m.ackReinvitation(&r)
	err = m.mergeInto(ctx, t, r.Global)
	// Indexes that regions created concurrently may not fit together. That must not hold up
	// the other settings, and no setting may hold up deletions and membership.
	partial, last := r.Global.Clone(), err
	for _, prefix := range []string{vectorSetting, indexSetting, ""} {
		if kind := storage.KindOf(last); kind != storage.LimitExceeded && kind != storage.Validation {
			break
		}
		maps.DeleteFunc(partial.Each, func(name string, s catalog.Setting) bool { return s.Value != nil && strings.HasPrefix(name, prefix) })
		last = m.mergeInto(ctx, t, partial)
	}
	return nil, err
}

// mergeInto merges another region's replica set into a table's.
func (m *Manager) mergeInto(ctx context.Context, t *catalog.Table, theirs *catalog.Global) error {
	mergedWith := func(t *catalog.Table) *catalog.Global {
		merged := merge(t.Global, theirs)
		m.stayDetached(t.Global, merged)
		pruneDeletedIndexes(merged, t, m.options.Now())
		return merged
	}
	if equal(mergedWith(t), t.Global) {
		return nil
	}
	var restored []string
	err := m.updater.update(ctx, t, func(t *catalog.Table) error {
		restored = nil
		merged := mergedWith(t)
		if equal(merged, t.Global) {
			return errUnchanged
		}
		m.backfills.noteRollback(t.Global, merged)
		m.gc.noteRejoin(t.Global, merged)
		m.backfills.noteRemoval(t, merged)
		before := *t
		t.Global = merged
		applySettings(t, m.options.Self, m.options.Now().UnixMilli())
		restored = restoreProtection(t, m.options.Self, before.Global.Each)
		m.vectors.logVectorConflicts(&before, t)
		m.noteDivergence(before.Global, t)
		if self := merged.Members[m.options.Self]; self.Present && self.Status == catalog.ReplicaCreating &&
			(t.Status == catalog.Active || t.Status == catalog.Updating) {
			t.Status = catalog.Creating // see Refill
		}
		return nil
	})
	if err == nil && len(restored) > 0 {
		m.options.Logger.Warn("globaltable: restored settings that this region's replica had lost", "table", t.Name, "settings", restored)
	}
	return err
}

// adoptStranger takes in the record of a table that this region does not have:
// it creates the table if it is invited, or has lost it with all of its disks. It
// refuses if another table has the name, and confirms that the table is gone if it has
// been removed, or was deleted here while nobody could hear.
func (m *Manager) adoptStranger(ctx context.Context, r record) (*record, error) {
	self, ok := r.Global.Members[m.options.Self]
	answer := record{Table: r.Table, Global: r.Global.Clone()}
	// An invitation by Reinvite may have been answered by the cluster that this one replaces.
	lost := self.Present && (m.foundedSince(self, r.Replaced) || m.reinvited(r))
	deleted := slices.Contains(self.Sources, m.reinvitationEntry())
	switch {
	case !ok:
	case !deleted && (lost || self.Present && self.Status == catalog.ReplicaCreating && !self.CanDrain):
		// Only this region sets CanDrain, so with it the table has existed here. A second one would
		// lack whatever the backfill had sent to the first.
		named, taken := m.options.Catalog.State().Tables[r.Table.Name]
		if taken && named.Global != nil && named.Global.ID == r.Global.ID {
			return nil, nil // a concurrent exchange has just created it
		}
		if !taken {
			if lost {
				r.Global = m.rejoin(r)
			}
			return nil, m.create(ctx, r, lost || rejoined(m.options.Self, self))
		}
		m.options.Logger.Warn("globaltable: refused to create a replica, because another table has its name", "table", r.Table.Name)
		answer.Global.Members[m.options.Self] = m.absent(r.Global)
		if lost {
			answer.Global.Members[m.options.Self] = m.lostMember(r)
		}
	case self.Present:
		m.options.Logger.Warn("globaltable: other regions list a replica that this region no longer has; add the replica again to restore it", "table", r.Table.Name, "id", r.Global.ID)
		answer.Global.Members[m.options.Self] = m.lostMember(r)
	default:
		self.Status = ""
		answer.Global.Members[m.options.Self] = self
	}
	return &answer, nil
}

// foundedSince reports whether this region was founded anew after it became a member:
// what it had then is lost. A version in the future does not say when that was. The table then counts
// as lost if it has existed here, and the region has just been replaced.
func (m *Manager) foundedSince(self catalog.Member, replaced bool) bool {
	joined, existed := self.Version.Time.Millis(), self.Status != catalog.ReplicaCreating || self.CanDrain
	return joined < m.options.Catalog.State().Region.FoundedMillis || replaced && existed && joined > m.options.Now().UnixMilli()
}

// rejoin is a replica set with this region as a new member, to whom all others ship
// everything: what they have shipped to the one of its name counts for nothing.
func (m *Manager) rejoin(r record) *catalog.Global {
	m.options.Logger.Warn("globaltable: restoring a replica after this region was bootstrapped again", "table", r.Table.Name, "id", r.Global.ID)
	g := r.Global.Clone()
	g.Invite(m.options.Self, m.options.Self, m.options.Now().UnixMilli())
	return g
}

// absent is this region as no member of a replica set, by its own word.
func (m *Manager) absent(g *catalog.Global) catalog.Member {
	return catalog.Member{Version: g.Next(m.options.Self, m.options.Now().UnixMilli())}
}

// create makes the table of a replica set that this region is invited to. rebuilt says that it
// replaces a table that the region has lost.
func (m *Manager) create(ctx context.Context, r record, rebuilt bool) error {
	t := catalog.Table{Table: r.Table, Global: r.Global.Clone()}
	if open := t.OpenStream(); open != nil {
		// As on AWS, the replica's stream has a label of its own.
		t.Streams = []schema.Stream{*open}
		t.Streams[0].CreatedMillis = max(m.options.Now().UnixMilli(), open.CreatedMillis+1)
	} else {
		t.Streams = nil // those that ended are not this region's
	}
	t.Disassociable = false
	self := t.Global.Members[m.options.Self]
	self.CanDrain = true // see adoptStranger
	t.Global.Members[m.options.Self] = self
	applySettings(&t, m.options.Self, m.options.Now().UnixMilli())
	t.Tags = m.tags.reconciledTags(&t)
	inheritTags(&t, m.options.Self, r.Tags, m.options.Now().UnixMilli())
	if rebuilt {
		restoreProtection(&t, m.options.Self, nil)
	} else {
		clearProtection(t.Global, m.options.Self, m.local.nextVersion(&t))
	}
	m.vectors.syncVectorIndexes(&t)
	m.options.Logger.Info("globaltable: creating replica", "table", t.Name, "id", t.Global.ID)
	if _, err := m.createSized(ctx, &t, r.Size); err != nil {
		return fmt.Errorf("create replica: %w", err)
	}
	return nil
}

// Inquire says what this region has under a table's name.
func (m *Manager) Inquire(ctx context.Context, table string) (link.Presence, error) {
	if m.options.Catalog.State().Tables[table] != nil {
		// That a table exists is answered even without a catalog leader.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Second)
		defer cancel()
	}
	err := m.options.Catalog.Refresh(ctx)
	t, ok := m.options.Catalog.State().Tables[table]
	if !ok && err == nil && m.options.QuotaRefusal != nil {
		return link.Presence{QuotaRefusal: m.options.QuotaRefusal(table)}, nil
	} else if !ok {
		return link.Presence{}, err
	}
	p := link.Presence{Exists: true}
	if err == nil {
		if p.TableID = t.ID; t.PITR != nil {
			p.Archive, p.ArchiveRegionID = t.PITR.ID, t.PITR.RegionID
		}
	}
	if t.Global != nil {
		p.GlobalID = t.Global.ID
	}
	return p, nil
}
