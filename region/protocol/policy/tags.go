package policy

import (
	"slices"
	"strings"
	"unicode"
)

// The condition keys of attribute-based access control, in lower case. A tag's key follows a prefix.
const (
	ResourceTagPrefix = "aws:resourcetag/"
	RequestTagPrefix  = "aws:requesttag/"
	TagKeys           = "aws:tagkeys"
)

// tagKind returns the constant above that a condition key starts with, or "" for other keys.
func tagKind(key string) string {
	for _, kind := range []string{ResourceTagPrefix, RequestTagPrefix, TagKeys} {
		if strings.HasPrefix(key, kind) {
			return kind
		}
	}
	return ""
}

// lowerTagKey puts a condition key in lower case, except for a letter that strings.EqualFold would
// then no longer match, such as U+0130. Tags are looked up with that function.
func lowerTagKey(name string) string {
	return strings.Map(func(r rune) rune {
		if lower := unicode.ToLower(r); strings.EqualFold(string(lower), string(r)) {
			return lower
		}
		return r
	}, name)
}

func isTagKey(key string) bool { return tagKind(key) != "" }

var (
	// taggedTemplates are the resource types that have tags. An index has those of its table.
	taggedTemplates = []string{tableTemplate, streamTemplate, "scalable-target/#", "event-source-mapping:#", "role/*", "user/*", "policy/*"}
	// untaggedActions are DynamoDB's actions that never apply to an existing table, index or stream.
	untaggedActions = strings.Fields(`createtable createtablereplica importtable describeimport describeexport
		describebackup deletebackup listbackups restoretablefrombackup
		describebulkoperation cancelbulkoperation listbulkoperations
		describeglobaltable describeglobaltablesettings listglobaltables liststreams listtables describeendpoints describelimits
		getabacstatus updateabacstatus describereservedcapacity describereservedcapacityofferings purchasereservedcapacityofferings`)
	// taggingActions are the actions whose requests can set tags.
	taggingActions = strings.Fields("createtable createeventsourcemapping registerscalabletarget tagresource createuser createrole createpolicy taguser tagrole tagpolicy")
)

// tagKinds returns the kinds of tag keys that can have a value when s applies to an action of g.
func (s *statement) tagKinds(g actionGroup) (kinds []string) {
	covers := func(action string) bool { return slices.Contains(g.actions, action) && s.covers(g.service+":"+action) }
	if slices.ContainsFunc(g.templates, func(t string) bool { return slices.Contains(taggedTemplates, t) }) &&
		slices.ContainsFunc(g.actions, func(a string) bool { return !slices.Contains(untaggedActions, a) && covers(a) }) {
		kinds = append(kinds, ResourceTagPrefix)
	}
	if slices.ContainsFunc(taggingActions, covers) {
		kinds = append(kinds, RequestTagPrefix, TagKeys)
	} else if slices.ContainsFunc([]string{"untagresource", "untaguser", "untagrole", "untagpolicy"}, covers) {
		kinds = append(kinds, TagKeys)
	}
	return kinds
}
