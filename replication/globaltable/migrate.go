package globaltable

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// This file completes what releases before 1.0.0 have stored or begun. Their records also still arrive through
// a third region that runs 1.0.0.

// syncSettings takes over into the replica sets the settings that only the tables' records have: those
// that a release before 1.0.0 has stored, and unpublished protection. To look for them costs something, so it
// is done now and then.
func (m *Manager) syncSettings(ctx context.Context, s *catalog.State) {
	now := m.options.Now()
	if s == m.looked.state || now.Sub(m.looked.at).Abs() < exchangeEvery {
		return
	}
	m.looked.state, m.looked.at = s, now
	for _, t := range s.Tables {
		if t.Global == nil || t.Status == catalog.Deleting {
			continue
		}
		unpublished, err := m.local.unpublishedProtection(t)
		if err != nil && now.Sub(m.looked.warned).Abs() >= warnEvery {
			m.looked.warned = now
			m.options.Logger.Warn("globaltable: cannot publish a replica's policies and tags, so it would be rebuilt without them", "table", t.Name, "error", err)
		}
		if len(unpublished) == 0 && settingsMatch(t, m.options.Self) && m.scaling.scalingApplied(t) && m.tags.tagsSynced(t) && m.vectors.vectorIndexesSynced(t) {
			continue
		}
		if err := m.updater.update(ctx, t, func(*catalog.Table) error { return nil }); err != nil {
			m.looked.state = nil
			m.options.Logger.Debug("globaltable: failed to publish table settings, will retry", "table", t.Name, "error", err)
		}
	}
}

// rejoinToDrain turns a removal by another region into a drain: that of a region below cluster version 7, or one
// that has stopped waiting. The others accept changes from
// members only, so this region becomes one again until it has sent everything.
func (d *drainer) rejoinToDrain(ctx context.Context, t *catalog.Table) error {
	d.logger.Info("globaltable: replica was removed without a drain, rejoining to drain it", "table", t.Name)
	return d.updater.updateMember(ctx, t, d.local.self, func(t *catalog.Table, self *catalog.Member) error {
		if keeps(t, d.local.self) {
			return errUnchanged
		}
		*self = d.drainAsNewMember(t, self.Version)
		return nil
	})
}

// followed reports whether the region that requested a member's drain has deleted its own replica since,
// which a region below cluster version 7 allowed.
func followed(g *catalog.Global, member catalog.Member) bool {
	by := member.Drain.Request.Region
	requester := g.Members[by]
	return !requester.Present && requester.Status == catalog.ReplicaDeleting && requester.Version.Region == by
}

// acceptCancellation ends the backfill of an incomplete replica whose drain a release before 1.0.0 has requested.
func (b *backfiller) acceptCancellation(ctx context.Context, t *catalog.Table) error {
	return b.updater.updateMember(ctx, t, b.local.self, func(t *catalog.Table, self *catalog.Member) error {
		*self = b.endBackfill(t, self.Drain.Request.Region)
		return nil
	})
}

// restoreWarm gives an index its warm throughput back if changed unsets only that. Clients cannot, so a
// release before 1.0.0 has dropped it from the record.
func restoreWarm(t *catalog.Table, changed map[string]json.RawMessage, index string) bool {
	if _, indexChanged := changed[indexSetting+index]; indexChanged || t.Index(index) == nil {
		return false
	}
	t.Indexes = slices.Clone(t.Indexes)
	applyIndexWarm(t.Index(index), t.Global)
	return true
}

// dropStaleWarm unsets the warm throughput that a release before 1.0.0 has left behind when it deleted an index
// of the same name as a new one.
func dropStaleWarm(g *catalog.Global, changed map[string]json.RawMessage, index string, v hlc.Version) {
	if _, given := changed[warmSetting+index]; !given && g.Each[warmSetting+index].Value != nil {
		putSetting(g, warmSetting+index, nil, v)
	}
}

// Releases below cluster version 10 stored the merge tags as ordinary ones: in one region, with any
// value. Such a tag stays local and without effect until all regions of its table are upgraded.

// mergeTagBlocker says why an unrecorded merge tag cannot be shared. It is "" if nothing prevents
// that, and for any other tag.
func (ts *tagSync) mergeTagBlocker(t *catalog.Table, key string) string {
	if !catalog.IsMergeTag(key) {
		return ""
	}
	if err := catalog.CheckMergeTag(&t.Table, key, t.Tags[key]); err != nil {
		return "its value is invalid: " + err.Error()
	}
	if t.Global.MergeUsed() {
		return ""
	}
	return ts.peers.unconfirmed(command.VersionAttributeMerge, ts.peers.linkedReplicas(t))
}

// mergeRevision is a change of the merge metadata. A setting of the replica set turns it on, once all
// regions have its cluster version.
type mergeRevision struct {
	setting        string
	clusterVersion command.ClusterVersion
}

// nextMergeRevision returns the first revision that a table needs and lacks, or the zero value.
func nextMergeRevision(t *catalog.Table) mergeRevision {
	switch {
	case !t.Global.MergeUsed():
	case !t.Global.MergeRevised():
		return mergeRevision{catalog.MergeRevisedSetting, command.VersionRevisedMerge}
	case !t.Global.ExpiredValues() && slices.Contains(t.Merge.CounterNames(), t.Expires):
		return mergeRevision{catalog.ExpiredValuesSetting, command.VersionExpiredValues}
	}
	return mergeRevision{}
}

// mergeRevisionDue reports whether a table can now take up its next revision. If only another region
// prevents that, blocker says which.
func (ts *tagSync) mergeRevisionDue(t *catalog.Table) (due bool, blocker string) {
	next := nextMergeRevision(t)
	if next.setting == "" {
		return false, ""
	}
	others := t.Global.Others(ts.local.self)
	blocker = ts.peers.unconfirmed(next.clusterVersion, others)
	return len(others) > 0 && blocker == "", blocker
}

// dormantTag is a merge tag that has no effect, or the setting of a mergeRevision, and why.
type dormantTag struct{ tableID, key, blocker string }

// mergeTagActivator applies dormant merge tags. It belongs to the goroutine that runs the jobs.
type mergeTagActivator struct {
	tags    *tagSync
	updater *updater
	logger  *slog.Logger

	// dormantTags has the tags that the last round found dormant, and that have therefore been logged.
	dormantTags map[dormantTag]bool
}

// activateMergeTags gives dormant tags their effect once it can, and logs once why it cannot. It runs
// in every round, because the upgrade of another region does not change this one's catalog.
func (a *mergeTagActivator) activateMergeTags(ctx context.Context, s *catalog.State) {
	dormant := map[dormantTag]bool{}
	for _, t := range s.Tables {
		if t.Global == nil || t.Status == catalog.Deleting {
			continue
		}
		due, blocker := a.tags.mergeRevisionDue(t)
		if blocker != "" {
			rules := dormantTag{t.ID, nextMergeRevision(t).setting, blocker}
			if dormant[rules] = true; !a.dormantTags[rules] {
				a.logger.Info("globaltable: a table keeps the merge rules of an earlier cluster version for now", "table", t.Name, "reason", blocker)
			}
		}
		due = due || t.Merge != t.TaggedMerge()
		for _, key := range [...]string{catalog.ConflictResolutionTag, catalog.CountersTag} {
			if !unrecorded(t, key) {
				continue
			}
			tag := dormantTag{t.ID, key, a.tags.mergeTagBlocker(t, key)}
			if tag.blocker == "" {
				due = true
			} else if dormant[tag] = true; !a.dormantTags[tag] {
				a.logger.Warn("globaltable: a tag that an earlier release accepted has no effect", "table", t.Name, "tag", key, "reason", tag.blocker)
			}
		}
		if !due {
			continue
		}
		if err := a.updater.update(ctx, t, func(*catalog.Table) error { return nil }); err != nil && ctx.Err() == nil {
			a.logger.Warn("globaltable: failed to apply the merge tags, will retry", "table", t.Name, "error", err)
		}
	}
	a.dormantTags = dormant
}

// mergeRevisionWait says why an upgraded region keeps a table's earlier merge rules, or "".
func (m *Manager) mergeRevisionWait(t *catalog.Table) string {
	clusterVersion := nextMergeRevision(t).clusterVersion
	text := fmt.Sprintf("the merge rules of cluster version %d apply until all replicas are at version %d", clusterVersion-1, clusterVersion)
	switch _, blocker := m.tags.mergeRevisionDue(t); {
	case blocker == "":
		return ""
	case m.options.Coordinator(): // no other node learns the versions of other regions
		return text + ": " + blocker
	}
	return text
}
