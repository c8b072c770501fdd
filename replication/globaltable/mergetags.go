package globaltable

import (
	"context"
	"log/slog"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Releases below cluster version 10 store the merge tags as ordinary ones: in one region, with any
// value. Such a tag stays local and without effect until all regions of its table are upgraded.

// mergeTagObstacle says why an unrecorded merge tag cannot be shared. It is "" if nothing prevents
// that, and for any other tag.
func (ts *tagSync) mergeTagObstacle(t *catalog.Table, key string) string {
	if !catalog.IsMergeTag(key) {
		return ""
	}
	if err := catalog.CheckMergeTag(&t.Table, key, t.Tags[key]); err != nil {
		return "its value is invalid: " + err.Error()
	}
	if t.Global.MergeUsed() {
		return ""
	}
	return ts.peers.unconfirmed(command.LevelAttributeMerge, ts.peers.linkedReplicas(t))
}

// mergeRevision is a change of the merge metadata. A setting of the replica set turns it on, once all
// regions have its cluster version.
type mergeRevision struct {
	setting string
	level   command.Level
}

// nextMergeRevision returns the first revision that a table needs and lacks, or the zero value.
func nextMergeRevision(t *catalog.Table) mergeRevision {
	switch {
	case !t.Global.MergeUsed():
	case !t.Global.MergeRevised():
		return mergeRevision{catalog.MergeRevisedSetting, command.LevelRevisedMerge}
	case !t.Global.ExpiredValues() && slices.Contains(t.Merge.CounterNames(), t.Expires):
		return mergeRevision{catalog.ExpiredValuesSetting, command.LevelExpiredValues}
	}
	return mergeRevision{}
}

// mergeRevisionDue reports whether a table can now take up its next revision. If only another region
// prevents that, obstacle says which.
func (ts *tagSync) mergeRevisionDue(t *catalog.Table) (due bool, obstacle string) {
	next := nextMergeRevision(t)
	if next.setting == "" || ts.local.clusterVersion() < next.level {
		return false, ""
	}
	others := t.Global.Others(ts.local.self)
	obstacle = ts.peers.unconfirmed(next.level, others)
	return len(others) > 0 && obstacle == "", obstacle
}

// dormantTag is a merge tag that has no effect, or the setting of a mergeRevision, and why.
type dormantTag struct{ tableID, key, obstacle string }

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
	if s.Region.Level < command.LevelAttributeMerge {
		return
	}
	dormant := map[dormantTag]bool{}
	for _, t := range s.Tables {
		if t.Global == nil || t.Status == catalog.Deleting {
			continue
		}
		due, obstacle := a.tags.mergeRevisionDue(t)
		if obstacle != "" {
			rules := dormantTag{t.ID, nextMergeRevision(t).setting, obstacle}
			if dormant[rules] = true; !a.dormantTags[rules] {
				a.logger.Info("globaltable: a table keeps the merge rules of an earlier cluster version for now", "table", t.Name, "reason", obstacle)
			}
		}
		due = due || t.Merge != t.TaggedMerge(s.Region.Level)
		for _, key := range [...]string{catalog.ConflictResolutionTag, catalog.CountersTag} {
			if !unrecorded(t, key) {
				continue
			}
			tag := dormantTag{t.ID, key, a.tags.mergeTagObstacle(t, key)}
			if tag.obstacle == "" {
				due = true
			} else if dormant[tag] = true; !a.dormantTags[tag] {
				a.logger.Warn("globaltable: a tag that an earlier release accepted has no effect", "table", t.Name, "tag", key, "reason", tag.obstacle)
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
