package access

import (
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// TagSource reads the tags of a resource. It is called only if a policy refers to one.
type TagSource func() (map[string]string, error)

// KnownTags returns the source of tags that are already at hand. nil means that there are none.
func KnownTags(tags map[string]string) TagSource {
	return func() (map[string]string, error) { return tags, nil }
}

// evaluation is the authorization of one need. It reads the resource's tags at most once, so all
// policies see the same ones.
type evaluation struct {
	policy.Request
	call call
	need *Need
	// tagged names the resource whose tags count.
	tagged *Need

	tagsRead bool
	tags     map[string]string
	tagsErr  error
	// allTags includes the inherited tags, if there are any. inheriting says that it has replaced tags.
	allTags    map[string]string
	inheriting bool
}

// permits runs a check, and repeats it with the inherited tags if a policy has looked at the tags of a
// resource that has some. Both must pass, so inherited tags can take access away but never grant it.
func (e *evaluation) permits(check func(*evaluation) error) error {
	if err := check(e); err != nil || e.allTags == nil {
		return err
	}
	e.tags, e.inheriting = e.allTags, true
	return check(e)
}

// evaluate returns the evaluation of an action on a resource, whose condition keys come from r and n.
func (g *Guard) evaluate(r *awsjson.Request, n *Need, action, resource string) *evaluation {
	e := &evaluation{call: call{g, r}, need: n, tagged: n}
	e.Request = policy.Request{
		Action: action, Resource: resource, Caller: r.Caller, AllItems: n.AllItems, Values: e.values,
		DenyOnly: n.DenyOnly || n.TagDenyOnly, OnlyTagStatements: n.TagDenyOnly,
	}
	return e
}

func (e *evaluation) values(key string) ([]string, error) {
	if name, ok := strings.CutPrefix(key, policy.ResourceTagPrefix); ok {
		if !e.tagsRead {
			e.tags, e.allTags, e.tagsErr = e.call.guard.tagsOf(e.tagged)
			e.tagsRead = true
		}
		return tagValues(e.tags, name), e.tagsErr
	}
	if name, ok := strings.CutPrefix(key, policy.RequestTagPrefix); ok {
		return tagValues(e.need.SetTags, name), nil
	}
	if key == policy.TagKeys {
		return slices.AppendSeq(slices.Clone(e.need.RemoveTags), maps.Keys(e.need.SetTags)), nil
	}
	return e.call.guard.values(e.call.request, e.need, key)
}

// tagHint explains a denial that may be due to unknown or inherited tags.
func (e *evaluation) tagHint() string {
	if e.inheriting {
		return " (due to a tag that this replica has inherited; roundtable policy inherited-tags lists them)"
	}
	if e.tagsErr == nil {
		return ""
	}
	if e.tagged.isExternal() {
		return " (a policy refers to aws:ResourceTag, but the tags of a Kinesis stream or a function are not known here)"
	}
	return " (a policy refers to aws:ResourceTag, but the tags of a table in another region are not known here)"
}

// tagValues returns the distinct values of the tags with a key. There can be several, because tag keys
// are case-sensitive and condition keys are not. It folds case as StringEqualsIgnoreCase does, so that
// a Deny by aws:TagKeys covers every key that counts here.
func tagValues(tags map[string]string, name string) (values []string) {
	for key, value := range tags {
		if strings.EqualFold(key, name) && !slices.Contains(values, value) {
			values = append(values, value)
		}
	}
	return values
}

// tagsOf returns the tags of a need's resource. all is nil unless the resource has inherited some, and
// then has both kinds. As in DynamoDB, an index has the tags of its table, a stream has its own, and a
// backup, an export or an import has none. Each replica has its own tags, so those in another region are unknown.
func (g *Guard) tagsOf(n *Need) (own, all map[string]string, err error) {
	if n.ResourceTags != nil {
		own, err = n.ResourceTags()
		return own, nil, err
	}
	if n.isExternal() {
		return nil, nil, policy.ErrUnknownValue
	}
	path, ok := strings.CutPrefix(n.Resource, "table/")
	name, part, _ := strings.Cut(path, "/")
	kind, label, _ := strings.Cut(part, "/")
	isStream := kind == "stream" && label != "" && label != "*"
	if !ok || n.service() != awsjson.DynamoDB.Name || strings.HasSuffix(name, "*") || part != "" && kind != "index" && !isStream {
		return nil, nil, nil
	}
	if !g.seesTablesOf(n.Region) {
		return nil, nil, policy.ErrUnknownValue
	}
	t, err := g.tableOf(n, name)
	if storage.KindOf(err) == storage.ResourceNotFound {
		t = nil
	} else if err != nil {
		return nil, nil, err
	}
	if !isStream {
		label = ""
	} else if t == nil || !hasStream(t, label) {
		// Deleted tables are read second, so that a concurrent deletion cannot hide a table from both.
		t = g.deletedTableWith(name, label)
	}
	if t == nil {
		return nil, nil, nil
	}
	if len(t.InheritedTags[label]) > 0 {
		all = t.AllTags(label)
	}
	return t.OwnTags(label), all, nil
}

// isExternal reports whether the need is about a Kinesis stream or a function, which has tags that only AWS knows.
func (n *Need) isExternal() bool {
	return n.Service == "kinesis" && n.ARN != "*" || n.Service == awsjson.Lambda.Name && n.Action == "InvokeFunction"
}

func hasStream(t *catalog.Table, label string) bool {
	shown, _ := t.VisibleStream()
	return shown != nil && shown.Label() == label || slices.ContainsFunc(t.Streams, func(s schema.Stream) bool { return s.Label() == label })
}

// deletedTableWith returns the newest deleted table with a name and a stream, or nil. Successive replicas
// of a strong table share their streams.
func (g *Guard) deletedTableWith(name, label string) (newest *catalog.Table) {
	if g.PastTables == nil {
		return nil
	}
	for _, t := range g.PastTables() {
		if t.Name == name && hasStream(t, label) && (newest == nil || t.CreatedMillis > newest.CreatedMillis) {
			newest = t
		}
	}
	return newest
}

// tagsOfSource returns each set of tags under which a request on t must be permitted.
func tagsOfSource(t *schema.Table) []TagSource {
	if len(t.InheritedTags[""]) == 0 {
		return []TagSource{KnownTags(t.Tags)}
	}
	return []TagSource{KnownTags(t.Tags), KnownTags(t.AllTags(""))}
}
