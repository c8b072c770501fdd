package globaltable

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/hlc"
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

// reconciledTags returns the tags that t has once its shared tags are those of its replica set.
func (ts *tagSync) reconciledTags(t *catalog.Table) map[string]string {
	tags := maps.Clone(t.Tags)
	for _, key := range catalog.SharedTags() {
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

// unrecorded reports whether t got a shared tag before it was global, or from a release before 1.0.0.
func unrecorded(t *catalog.Table, key string) bool {
	_, tagged := t.Tags[key]
	_, recorded := t.Global.Each[tagSetting+key]
	return tagged && !recorded
}

// tagsToRecord lists the unrecorded tags of t that can be shared now.
func (ts *tagSync) tagsToRecord(t *catalog.Table) []string {
	return slices.DeleteFunc(catalog.SharedTags(), func(key string) bool { return !unrecorded(t, key) || ts.mergeTagBlocker(t, key) != "" })
}

// syncTags makes a global table and its replica set agree on the shared tags.
func (ts *tagSync) syncTags(t *catalog.Table) {
	if ts.tagsSynced(t) {
		return
	}
	seed := hlc.Version{Time: 1, Region: ts.local.self} // see seedSettings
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
	return t.Global == nil || len(ts.tagsToRecord(t)) == 0 && maps.Equal(t.Tags, ts.reconciledTags(t))
}

// putTag records the value of a shared tag, or its absence, in the table's replica set.
func putTag(t *catalog.Table, key string, v hlc.Version) {
	var encoded []byte
	if value, ok := t.Tags[key]; ok {
		encoded = encode(value)
	}
	putSetting(t.Global, tagSetting+key, encoded, v)
	if key == catalog.ConflictResolutionTag && t.Tags[key] == catalog.ResolveByAttribute && !t.Global.MergeUsed() {
		putSetting(t.Global, catalog.MergeUsedSetting, encode(true), v)
		putSetting(t.Global, catalog.MergeRevisedSetting, encode(true), v)
	}
}

// recordTags records a client's changes of the shared tags of a global table.
func (ts *tagSync) recordTags(before, t *catalog.Table) {
	for _, key := range catalog.SharedTags() {
		old, had := before.Tags[key]
		if value, has := t.Tags[key]; had != has || old != value {
			putTag(t, key, ts.local.nextVersion(t))
		}
	}
	ts.syncTags(t) // enabling merging releases a dormant tag of counters
}
