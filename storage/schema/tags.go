package schema

import (
	"maps"
	"strings"
)

// SettingTagPrefix begins the keys of the tags that configure a table.
const SettingTagPrefix = "roundtable:"

// TagSets holds tags by resource: those of a table under "", and those of its streams under their
// labels. It is replaced, never changed in place.
type TagSets map[string]map[string]string

// With returns a copy of s in which a resource has other tags. It is nil if no tags are left.
func (s TagSets) With(label string, tags map[string]string) TagSets {
	changed := TagSets{}
	maps.Copy(changed, s)
	if changed[label] = tags; len(tags) == 0 {
		delete(changed, label)
	}
	if len(changed) == 0 {
		return nil
	}
	return changed
}

// Without returns a copy of s in which a resource lacks some keys.
func (s TagSets) Without(label string, keys ...string) TagSets {
	tags := maps.Clone(s[label])
	for _, key := range keys {
		delete(tags, key)
	}
	return s.With(label, tags)
}

// OwnTags returns the tags that clients see on a stream of t, or on t itself if label is empty.
func (t *Table) OwnTags(label string) map[string]string {
	if label == "" {
		return t.Tags
	}
	return t.StreamTags[label]
}

// AllTags returns a new map with a resource's OwnTags, and the inherited ones with other keys.
func (t *Table) AllTags(label string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, t.InheritedTags[label])
	maps.Copy(all, t.OwnTags(label))
	return all
}

// InheritableTags returns the InheritedTags of a replica that is created from t. Settings are left
// out: they either are shared anyway, or do not describe the replica.
func (t *Table) InheritableTags() TagSets {
	table := t.AllTags("")
	maps.DeleteFunc(table, func(key, _ string) bool { return strings.HasPrefix(key, SettingTagPrefix) })
	sets := TagSets(nil).With("", table)
	for i := range t.Streams {
		label := t.Streams[i].Label()
		sets = sets.With(label, t.AllTags(label))
	}
	return sets
}
