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

// reconciledTags returns the tags that t has once its shared tags are those of its replica set.
func reconciledTags(t *catalog.Table) map[string]string {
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

// sharedTagsOf lists the shared tags that t has.
func sharedTagsOf(t *catalog.Table) []string {
	return slices.DeleteFunc(catalog.SharedTags(), func(key string) bool { _, ok := t.Tags[key]; return !ok })
}

// unrecordedTags lists the shared tags that t got before it was global, or from an older release.
func unrecordedTags(t *catalog.Table) []string {
	return slices.DeleteFunc(sharedTagsOf(t), func(key string) bool { _, ok := t.Global.Each[tagSetting+key]; return ok })
}

// syncTags makes a global table and its replica set agree on the shared tags.
func (m *Manager) syncTags(t *catalog.Table) {
	if m.tagsSynced(t) {
		return
	}
	for _, key := range unrecordedTags(t) {
		putSetting(t.Global, tagSetting+key, encode(t.Tags[key]), version.Version{Time: 1, Region: m.options.Self}) // see seedSettings
	}
	t.Tags = reconciledTags(t)
}

// tagsSynced reports whether syncTags has nothing to do.
func (m *Manager) tagsSynced(t *catalog.Table) bool {
	return t.Global == nil || m.clusterVersion() < command.NinthLevel || len(unrecordedTags(t)) == 0 && maps.Equal(t.Tags, reconciledTags(t))
}

// recordTags records a client's changes of shared tags. Only a new tag needs the other regions to
// confirm their cluster version, so a value can be changed or removed during an outage.
func (m *Manager) recordTags(before, t *catalog.Table, checked []string) error {
	for _, key := range catalog.SharedTags() {
		old, had := before.Tags[key]
		value, has := t.Tags[key]
		if had == has && old == value {
			continue
		}
		var encoded []byte
		if has {
			if err := m.requireTag(key); err != nil {
				return err
			}
			encoded = encode(value)
		}
		if others := m.linkedReplicas(t); !had && !slices.Equal(others, checked) {
			return uncheckedError{inUse(), others, func(ctx context.Context, regions ...string) error { return m.requireTagIn(ctx, key, regions...) }}
		}
		if t.Global != nil {
			putSetting(t.Global, tagSetting+key, encoded, m.nextVersion(t))
		}
	}
	return nil
}

// requireTag refuses a shared tag that a node of this region would ignore.
func (m *Manager) requireTag(key string) error {
	return m.options.Catalog.State().RequireLevel(command.NinthLevel, "The tag "+key)
}

// requireTagIn is requireTag for this region and others.
func (m *Manager) requireTagIn(ctx context.Context, key string, regions ...string) error {
	for _, region := range regions {
		err := m.RequireLevel(ctx, region, command.NinthLevel, "The tag "+key)
		if storage.KindOf(err) == storage.Validation {
			return err
		} else if err != nil {
			return storage.Errorf(storage.Unavailable, "cannot confirm that region %s supports the tag %s: %w", region, key, err)
		}
	}
	return m.requireTag(key)
}
