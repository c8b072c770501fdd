package identity

import (
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

const principalTag = "aws:principaltag/"

// nameKeys are the condition keys that depend on the caller's name or path.
var nameKeys = []string{"aws:username", "aws:userid", "aws:principalarn"}

// permissions is everything that decides what a user or role may do.
type permissions struct {
	own, trust []statement
	// bindings are those of the trust policy.
	bindings policy.Bindings
	arn      string
	tags     map[string]string
	// others has the attributes that this release does not know, which may affect access.
	others map[string]string
}

func (d *Directory) permissions(e *Entity) permissions {
	p := permissions{arn: e.Get(Path) + e.Get(Name), tags: e.Tags(), others: map[string]string{}}
	for name, value := range e.All("") {
		if id, ok := strings.CutPrefix(name, Attached); ok {
			if managed := d.ByID(id); managed == nil {
				p.own = append(p.own, readStatements(id)...)
			} else if !managed.Deleted() {
				p.own = append(p.own, readStatements(managed.DefaultVersion().Document)...)
			}
		} else if strings.HasPrefix(name, Inline) {
			p.own = append(p.own, readStatements(value)...)
		} else if name == Trust {
			p.trust = readStatements(value)
		} else if !strings.HasPrefix(name, tag) && !slices.Contains([]string{Name, Path, Description, MaxDuration, created, imported, firstName, trustBindings, conflicted}, name) {
			p.others[name] = value
		}
	}
	p.bindings, _ = e.trustBindings() // a role whose bindings cannot be read has no access
	return p
}

// changedTags returns the condition keys, with a prefix, of the tags in which p differs from source.
func (p permissions) changedTags(source permissions, prefix string) (keys []string) {
	for _, tags := range []map[string]string{p.tags, source.tags} {
		for key := range tags {
			own, has := p.tags[key]
			if old, had := source.tags[key]; has != had || own != old {
				keys = append(keys, prefix+key)
			}
		}
	}
	return keys
}

// changedKeys returns the condition keys that describe p as a caller otherwise than source.
func (p permissions) changedKeys(source permissions) []string {
	keys := p.changedTags(source, principalTag)
	if p.arn != source.arn {
		keys = append(keys, nameKeys...)
	}
	return keys
}

// widening says how merged permissions differ from those in one region.
type widening int

const (
	// noWider permissions allow nothing that the region did not.
	noWider widening = iota
	// moreAllows permissions have further Allows, but still deny all that the region denied.
	moreAllows
	// lifted permissions lack a Deny of the region, or have other values of condition keys that matter.
	lifted
)

// compare describes how statements differ from those of a source. changed are the condition keys whose values differ.
func compare(merged, source []statement, changed ...string) widening {
	alike := func(s statement) bool { return len(changed) == 0 || !mentions(s.text(), changed...) }
	for _, old := range source {
		if !old.allows() && !slices.ContainsFunc(merged, func(s statement) bool { return s.includes(old) && alike(s) }) {
			return lifted
		}
	}
	for _, s := range merged {
		if s.allows() && (!alike(s) || !slices.ContainsFunc(source, func(old statement) bool { return old.includes(s) })) {
			return moreAllows
		}
	}
	return noWider
}

// compareTrust takes a name that is bound to another ID for a lost Deny. More bindings are harmless: a region adds
// them in the background.
func (p permissions) compareTrust(source permissions) widening {
	for key, binding := range source.bindings {
		named := func(s statement) bool { return mentions(strings.Join(s.Principal, " ")+" ", ":"+key+" ") }
		if kept, ok := p.bindings[key]; ok && kept != binding || !ok && slices.ContainsFunc(p.trust, named) {
			return lifted
		}
	}
	return compare(p.trust, source.trust)
}

// within reports whether one of sources allows each request that p allows. isTested reports whether a policy outside
// the store refers to one of some condition keys.
func (p permissions) within(sources []permissions, isTested func(keys []string) bool) bool {
	// A source can vouch for a request only if p still has all that made it refuse others.
	sources = slices.DeleteFunc(slices.Clone(sources), func(source permissions) bool {
		changed := p.changedKeys(source)
		return !maps.Equal(p.others, source.others) || p.compareTrust(source) != noWider || isTested(changed) || compare(p.own, source.own, changed...) == lifted
	})
	// A table's or a role's policy needs no Allow here, and may name the ARN as a principal.
	if !slices.ContainsFunc(sources, func(source permissions) bool { return p.arn == source.arn }) {
		return false
	}
	for _, s := range p.own {
		if s.allows() && !slices.ContainsFunc(sources, func(source permissions) bool {
			return !mentions(s.text(), p.changedKeys(source)...) && slices.ContainsFunc(source.own, func(old statement) bool { return old.includes(s) })
		}) {
			return false
		}
	}
	return true
}
