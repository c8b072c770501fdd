package globaltable

import (
	"context"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/version"
)

// tagSetting, followed by one of catalog.SharedTags, names a setting whose value is a string. As with
// auto scaling, a removal is never inferred from a table that lacks the tag, so a region that has not
// applied it yet cannot erase it.
const tagSetting = "tag/"

// tagSync keeps the shared tags of a table and of its replica set in agreement.
type tagSync struct {
	local *localRegion
	peers *peers
}

// sharedTags lists the tags that this region shares. Below their cluster version, the merge tags are
// ordinary ones, as in the releases that may run beside this node.
func (ts *tagSync) sharedTags() []string {
	if ts.local.clusterVersion() < command.LevelAttributeMerge {
		return slices.DeleteFunc(catalog.SharedTags(), catalog.IsMergeTag)
	}
	return catalog.SharedTags()
}

// reconciledTags returns the tags that t has once its shared tags are those of its replica set.
func (ts *tagSync) reconciledTags(t *catalog.Table) map[string]string {
	tags := maps.Clone(t.Tags)
	for _, key := range ts.sharedTags() {
		switch s, recorded := t.Global.Each[tagSetting+key]; {
		case s.Value != nil:
			if tags == nil {
				tags = map[string]string{}
			}
			tags[key] = settingValue[string](t.Global, tagSetting+key)
		case recorded:
			delete(tags, key)
		}
	}
	return tags
}

// requiredTags lists the shared tags that a new replica of t must support.
func (ts *tagSync) requiredTags(t *catalog.Table) (keys []string) {
	if _, ok := t.Tags[catalog.WriteRegionsTag]; ok {
		keys = append(keys, catalog.WriteRegionsTag)
	}
	if t.Global.MergeUsed() || ts.local.clusterVersion() >= command.LevelAttributeMerge && t.Tags[catalog.ConflictResolutionTag] == catalog.ResolveByAttribute {
		keys = append(keys, catalog.ConflictResolutionTag)
	}
	return keys
}

// requireTagsIn refuses a new replica of t in a region that does not support one of its required tags.
func (ts *tagSync) requireTagsIn(ctx context.Context, t *catalog.Table, keys []string, region string) error {
	for _, key := range keys {
		err := ts.requireTagIn(ctx, key, region)
		if storage.KindOf(err) == storage.Validation && catalog.IsMergeTag(key) && t.Tags[key] != catalog.ResolveByAttribute {
			return storage.Validationf("Table %s has merged attributes before, so its items may have merge metadata. %v", t.Name, err)
		} else if err != nil {
			return err
		}
	}
	if t.Global.ExpiredValues() {
		return ts.peers.requireLevel(ctx, region, command.LevelExpiredValues, "The merge metadata of table "+t.Name)
	}
	if t.Global.MergeRevised() {
		return ts.peers.requireLevel(ctx, region, command.LevelRevisedMerge, "The merge metadata of table "+t.Name)
	}
	return nil
}

// unrecorded reports whether t got a shared tag before it was global, or from an older release.
func unrecorded(t *catalog.Table, key string) bool {
	_, tagged := t.Tags[key]
	_, recorded := t.Global.Each[tagSetting+key]
	return tagged && !recorded
}

// tagsToRecord lists the unrecorded tags of t that can be shared now.
func (ts *tagSync) tagsToRecord(t *catalog.Table) []string {
	return slices.DeleteFunc(ts.sharedTags(), func(key string) bool { return !unrecorded(t, key) || ts.mergeTagObstacle(t, key) != "" })
}

// syncTags makes a global table and its replica set agree on the shared tags.
func (ts *tagSync) syncTags(t *catalog.Table) {
	if ts.tagsSynced(t) {
		return
	}
	seed := version.Version{Time: 1, Region: ts.local.self} // see seedSettings
	for _, key := range ts.tagsToRecord(t) {
		putTag(t, key, seed)
	}
	if due, _ := ts.mergeRevisionDue(t); due {
		putSetting(t.Global, nextMergeRevision(t).setting, encode(true), seed)
	}
	t.Tags = ts.reconciledTags(t)
}

// tagsSynced reports whether syncTags has nothing to do.
func (ts *tagSync) tagsSynced(t *catalog.Table) bool {
	if due, _ := ts.mergeRevisionDue(t); due {
		return false
	}
	return t.Global == nil || ts.local.clusterVersion() < command.LevelSharedTags || len(ts.tagsToRecord(t)) == 0 && maps.Equal(t.Tags, ts.reconciledTags(t))
}

// putTag records the value of a shared tag, or its absence, in the table's replica set.
func putTag(t *catalog.Table, key string, v version.Version) {
	var encoded []byte
	if value, ok := t.Tags[key]; ok {
		encoded = encode(value)
	}
	putSetting(t.Global, tagSetting+key, encoded, v)
	if key == catalog.ConflictResolutionTag && t.Tags[key] == catalog.ResolveByAttribute && !t.Global.MergeUsed() {
		putSetting(t.Global, catalog.MergeUsedSetting, encode(true), v)
	}
}

// recordTags records a client's changes of shared tags.
func (ts *tagSync) recordTags(before, t *catalog.Table, checked []string) error {
	confirm := "" // the tag with the highest cluster version that the other regions must confirm
	for _, key := range catalog.SharedTags() {
		old, had := before.Tags[key]
		value, has := t.Tags[key]
		if had == has && old == value {
			continue
		}
		if has && (key != catalog.ConflictResolutionTag || value != catalog.ResolveByItem) {
			if err := ts.requireTag(key); err != nil {
				return err
			}
			if needsConfirmation(before, key) && (confirm == "" || catalog.SharedTagLevel(key) > catalog.SharedTagLevel(confirm)) {
				confirm = key
			}
		}
		if t.Global != nil && slices.Contains(ts.sharedTags(), key) {
			putTag(t, key, ts.local.nextVersion(t))
		}
	}
	if others := ts.peers.linkedReplicas(t); confirm != "" && !slices.Equal(others, checked) {
		return uncheckedError{inUse(), others, func(ctx context.Context, regions ...string) error { return ts.requireTagIn(ctx, confirm, regions...) }}
	}
	ts.syncTags(t) // enabling merging releases the counters that an older release has stored
	return nil
}

// needsConfirmation reports whether the other regions must confirm their cluster version before a tag
// of t is set. That is only needed to enable a feature, so it can be changed or disabled during an outage.
func needsConfirmation(t *catalog.Table, key string) bool {
	switch key {
	case catalog.ConflictResolutionTag:
		return true
	case catalog.CountersTag:
		return !t.Global.MergeUsed()
	}
	_, had := t.Tags[key]
	return !had
}

// requireTag refuses a shared tag that a node of this region would ignore.
func (ts *tagSync) requireTag(key string) error {
	return ts.local.catalog.State().RequireLevel(catalog.SharedTagLevel(key), "The tag "+key)
}

// requireTagIn is requireTag for this region and others.
func (ts *tagSync) requireTagIn(ctx context.Context, key string, regions ...string) error {
	for _, region := range regions {
		err := ts.peers.requireLevel(ctx, region, catalog.SharedTagLevel(key), "The tag "+key)
		if storage.KindOf(err) == storage.Validation {
			return err
		} else if err != nil {
			return storage.Errorf(storage.Unavailable, "cannot confirm that region %s supports the tag %s: %w", region, key, err)
		}
	}
	return ts.requireTag(key)
}
