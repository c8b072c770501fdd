package stable

import (
	"regexp"
	"slices"
	"strings"
)

// fact is a parsed line of a listing.
type fact struct {
	key
	detail string
}

type key struct{ subject, kind, member string }

func parse(line string) fact {
	head, detail, _ := strings.Cut(line, ": ")
	subject, rest, _ := strings.Cut(head, " ")
	kind, member, _ := strings.Cut(rest, " ")
	return fact{key{subject, kind, member}, detail}
}

// replacements maps a kind of fact to another that allows all the same uses.
var replacements = map[string]string{"pointer-method": "method", "promoted-field": "field", "func": "var"}

var qualifiedName = regexp.MustCompile(`\w[\w/.-]*\.\w+`)

// comparison matches released facts with current ones.
type comparison struct {
	current map[key]string
	// names maps each released type to its current name, or to "" until that is known.
	names map[string]string
}

// A breakage is a released fact that no longer holds.
type breakage struct{ released, now string }

// compare returns the released facts that do not hold in current. The constants named in mayChange
// must keep only their types.
func compare(released, current []string, mayChange map[string]string) (broken []breakage) {
	c := comparison{map[key]string{}, map[string]string{}}
	for _, line := range current {
		f := parse(line)
		c.current[f.key] = f.detail
	}
	facts := make([]fact, len(released))
	for i, line := range released {
		facts[i] = parse(line)
	}
	c.followTypes(facts)
	for i, f := range facts {
		want := qualifiedName.ReplaceAllStringFunc(f.detail, c.rename)
		got, ok := c.lookup(f.key)
		if mayChange[f.subject] != "" {
			want, _, _ = strings.Cut(want, " = ")
			got, _, _ = strings.Cut(got, " = ")
		}
		if !ok {
			broken = append(broken, breakage{released[i], "gone"})
		} else if got != want {
			broken = append(broken, breakage{released[i], got})
		}
	}
	return broken
}

// followTypes finds the current name of each released type. An exported type is what its old name
// denotes now. Any other is the type that took its place in the first fact that mentions it.
func (c comparison) followTypes(facts []fact) {
	for _, f := range facts {
		if f.kind == "underlying" {
			c.names[f.subject] = ""
		}
	}
	for _, f := range facts {
		if f.kind == "type" && qualifiedName.FindString(f.detail) == f.subject {
			c.names[f.subject] = qualifiedName.FindString(c.current[f.key])
		}
	}
	for progress := true; progress; {
		progress = false
		for _, f := range facts {
			detail, _ := c.lookup(f.key)
			if detail == "" {
				continue
			}
			before := qualifiedName.FindAllString(f.detail, -1)
			if !slices.ContainsFunc(before, c.unresolved) {
				continue
			}
			after := qualifiedName.FindAllString(detail, -1)
			for i, name := range before {
				if len(before) == len(after) && c.unresolved(name) {
					c.names[name], progress = after[i], true
				}
			}
		}
	}
}

func (c comparison) unresolved(name string) bool {
	now, released := c.names[name]
	return released && now == ""
}

func (c comparison) rename(name string) string {
	if now := c.names[name]; now != "" {
		return now
	}
	return name
}

// lookup returns the current detail of a released fact.
func (c comparison) lookup(k key) (string, bool) {
	if k.kind != "type" {
		k.subject = c.rename(k.subject)
	}
	detail, ok := c.current[k]
	if !ok {
		k.kind = replacements[k.kind]
		detail, ok = c.current[k]
	}
	return detail, ok
}

// newPackages returns the packages of current that are neither released nor allowed.
func newPackages(released, current []string, allowed map[string]string) (paths []string) {
	for _, line := range current {
		if f := parse(line); f.kind == "package" && allowed[f.subject] == "" && !slices.Contains(released, line) {
			paths = append(paths, f.subject)
		}
	}
	return paths
}
