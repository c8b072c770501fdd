package identity

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/roundtabledb/roundtable/region/policy"
)

// permissions is everything that decides what a user or role may do. Statements are compared as text, so a comparison
// may miss that one is narrower than another, but never takes a wider one for safe.
type permissions struct {
	allows, denies []string
	arn, tags      string
	// others has the remaining attributes that may affect access, such as a role's trust policy.
	others map[string]string
	// bindings are those of a role's trust policy.
	bindings policy.Bindings
}

func (d *Directory) permissions(e *Entity) permissions {
	p := permissions{arn: e.Get(Path) + e.Get(Name), tags: fmt.Sprintf("%q", e.Tags()), others: map[string]string{}}
	for name, value := range e.All("") {
		if id, ok := strings.CutPrefix(name, Attached); ok {
			if managed := d.ByID(id); managed == nil {
				p.add(id)
			} else if !managed.Deleted() {
				p.add(managed.DefaultVersion().Document)
			}
		} else if strings.HasPrefix(name, Inline) {
			p.add(value)
		} else if !strings.HasPrefix(name, tag) && !slices.Contains([]string{Name, Path, Description, MaxDuration, created, imported, firstName, trustBindings}, name) {
			p.others[name] = value
		}
	}
	p.bindings, _ = e.trustBindings() // a role whose bindings cannot be read has no access
	return p
}

// add adds the statements of a document. One that it cannot read counts as both an Allow and a Deny.
func (p *permissions) add(text string) {
	var document struct {
		Version   string
		Statement jsontext.Value
	}
	if json.Unmarshal([]byte(canonical(text)), &document) != nil || document.Statement == nil {
		p.allows, p.denies = append(p.allows, text), append(p.denies, text)
		return
	}
	var statements []jsontext.Value
	if json.Unmarshal(document.Statement, &statements) != nil {
		statements = []jsontext.Value{document.Statement}
	}
	for _, raw := range statements {
		var s struct{ Effect string }
		_ = json.Unmarshal(raw, &s) // without an Effect, it counts as both
		// The version decides whether variables are replaced.
		statement := document.Version + " " + string(raw)
		if s.Effect != "Deny" {
			p.allows = append(p.allows, statement)
		}
		// An Allow of only some items or attributes also refuses the requests that reveal all: see policy.Restricts.
		if s.Effect != "Allow" || mentions(statement, "dynamodb:leadingkeys", "partitionkeyvalues", "dynamodb:attributes") {
			p.denies = append(p.denies, statement)
		}
	}
}

// canonical removes the escapes from JSON that could hide a condition key from mentions.
func canonical(text string) string {
	v := jsontext.Value(text)
	if v.Format(jsontext.ReorderRawObjects(true)) != nil {
		return text
	}
	return string(v)
}

func mentions(text string, keys ...string) bool {
	text = strings.ToLower(text)
	return slices.ContainsFunc(keys, func(key string) bool { return strings.Contains(text, key) })
}

// within reports whether one of sources allows each request that p allows.
func (p permissions) within(sources []permissions) bool {
	// A source can vouch for a request only if p still has all that made it refuse others.
	sources = slices.DeleteFunc(slices.Clone(sources), func(source permissions) bool {
		return !maps.Equal(p.others, source.others) || !p.keepsBindings(source) ||
			p.tags != source.tags && mentions(canonical(p.others[Trust]), "resourcetag/") ||
			slices.ContainsFunc(source.denies, func(s string) bool { return !p.keepsDeny(s) || !p.readsAlike(s, source) })
	})
	// A table's or a role's policy needs no Allow here, and may depend on any tag or on the ARN.
	if !slices.ContainsFunc(sources, func(source permissions) bool { return p.arn == source.arn && p.tags == source.tags }) {
		return false
	}
	for _, s := range p.allows {
		if !slices.ContainsFunc(sources, func(source permissions) bool { return slices.Contains(source.allows, s) && p.readsAlike(s, source) }) {
			return false
		}
	}
	return true
}

// keepsDeny reports whether p has one of another's denies, perhaps for more actions or resources.
func (p permissions) keepsDeny(statement string) bool {
	if slices.Contains(p.denies, statement) {
		return true
	}
	old, ok := splitStatement(statement)
	return ok && slices.ContainsFunc(p.denies, func(s string) bool {
		own, ok := splitStatement(s)
		return ok && own.includes(old)
	})
}

// statementParts is a statement without its Sid.
type statementParts struct {
	actions, resources []string
	// rest has the version and all other elements.
	rest string
}

func splitStatement(statement string) (parts statementParts, ok bool) {
	version, text, _ := strings.Cut(statement, " ")
	var elements map[string]jsontext.Value
	if json.Unmarshal([]byte(text), &elements) != nil {
		return parts, false
	}
	for name, list := range map[string]*[]string{"Action": &parts.actions, "Resource": &parts.resources} {
		value := elements[name]
		if value.Kind() == '"' {
			value = slices.Concat([]byte("["), value, []byte("]"))
		}
		if len(value) > 0 && json.Unmarshal(value, list) != nil {
			return parts, false
		}
		delete(elements, name)
	}
	delete(elements, "Sid")
	parts.rest = fmt.Sprintf("%q %q", version, elements)
	return parts, true
}

// includes reports whether s applies to every request that other applies to. Of the wildcards, it understands only
// those for everything and for all actions of a service.
func (s statementParts) includes(other statementParts) bool {
	lacksAction := func(action string) bool {
		service, _, _ := strings.Cut(action, ":")
		return !slices.ContainsFunc(s.actions, func(own string) bool { return own == action || own == "*" || own == service+":*" && service != action })
	}
	lacksResource := func(resource string) bool {
		return !slices.Contains(s.resources, resource) && !slices.Contains(s.resources, "*")
	}
	return s.rest == other.rest && !slices.ContainsFunc(other.actions, lacksAction) && !slices.ContainsFunc(other.resources, lacksResource)
}

// keepsBindings reports whether p has all bindings of source. It may have more, which a region adds in the background.
func (p permissions) keepsBindings(source permissions) bool {
	for key, binding := range source.bindings {
		if kept, ok := p.bindings[key]; !ok || kept != binding {
			return false
		}
	}
	return true
}

// readsAlike reports whether a statement means the same with the ARN and tags of p as with those of other.
func (p permissions) readsAlike(statement string, other permissions) bool {
	return (p.tags == other.tags || !mentions(statement, "aws:principaltag/")) &&
		(p.arn == other.arn || !mentions(statement, "aws:username", "aws:userid", "aws:principalarn"))
}
