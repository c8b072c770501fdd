package identity

import (
	"slices"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// chains checks what users and roles may do in a merged directory by assuming roles.
type chains struct {
	merged  *Directory
	sources [2]*Directory
	roles   []*Entity
	// tested returns the text of all statements that decide who may assume a role.
	tested func() string
	// links and assumable are caches.
	links     map[*Entity]link
	assumable map[*Entity][]*Entity
}

// link says how a user or role differs from its state in each source: as one that assumes a role, and as the last role of a chain.
type link struct{ asCaller, asRole [2]widening }

// unsafeCallers returns the users and roles that may get access through a role that neither source gave them, other
// than by Allows that add up.
func (d *Directory) unsafeCallers(a, b *Directory) (unsafe []*Entity) {
	c := chains{merged: d, sources: [2]*Directory{a, b}, roles: d.List(Role), links: map[*Entity]link{}, assumable: map[*Entity][]*Entity{}}
	if len(c.roles) == 0 || d.Digest() == a.Digest() || d.Digest() == b.Digest() {
		return nil
	}
	holders := append(d.List(User), c.roles...)
	c.tested = sync.OnceValue(func() string {
		var text strings.Builder
		for _, e := range holders {
			p := d.permissions(e)
			for _, s := range append(aboutRoles(p.own), p.trust...) {
				text.WriteString(s.text())
			}
		}
		return text.String()
	})
	for _, e := range holders {
		caller := c.link(e).asCaller
		if e.Conflicted() || caller == [2]widening{} {
			continue
		}
		isUnsafe := func(role *Entity) bool {
			both := c.link(role).asRole
			both = [2]widening{max(both[0], caller[0]), max(both[1], caller[1])}
			return min(both[0], both[1]) != noWider && max(both[0], both[1]) == lifted
		}
		if slices.ContainsFunc(c.roles, isUnsafe) && slices.ContainsFunc(c.reach(e), isUnsafe) {
			unsafe = append(unsafe, e)
		}
	}
	return unsafe
}

func aboutRoles(all []statement) []statement {
	return slices.DeleteFunc(slices.Clone(all), func(s statement) bool { return !s.concernsRoles() })
}

func (c *chains) link(e *Entity) link {
	l, ok := c.links[e]
	if !ok {
		for i, source := range c.sources {
			l.asCaller[i], l.asRole[i] = c.compare(e, source)
		}
		c.links[e] = l
	}
	return l
}

func (c *chains) compare(e *Entity, source *Directory) (asCaller, asRole widening) {
	old := source.entities[e.ID()]
	if old == nil {
		return moreAllows, moreAllows
	} else if c.merged.agreesWith(source, e) {
		return noWider, noWider
	}
	p, was := c.merged.permissions(e), source.permissions(old)
	changed := p.changedKeys(was)
	keys := changed
	if e.Kind() == Role {
		keys = slices.Concat(changed, p.changedTags(was, "resourcetag/"))
	}
	if len(keys) > 0 && mentions(c.tested(), keys...) {
		return lifted, lifted
	}
	asCaller = max(p.compareTrust(was), compare(aboutRoles(p.own), aboutRoles(was.own)))
	if _, err := source.Principal(old); err != nil { // it had no access there
		asCaller = max(asCaller, moreAllows)
	}
	if e.Kind() == Role && (c.merged.isTested(changed) || slices.ContainsFunc(p.own, func(s statement) bool { return mentions(s.text(), changed...) })) {
		return asCaller, lifted
	}
	return asCaller, max(asCaller, compare(p.own, was.own))
}

// reach returns the roles as which a user or role may be able to act, including itself.
func (c *chains) reach(e *Entity) []*Entity {
	found, seen := []*Entity{e}, map[*Entity]bool{e: true}
	for i := 0; i < len(found); i++ {
		for _, role := range c.mayAssume(found[i]) {
			if !seen[role] {
				found, seen[role] = append(found, role), true
			}
		}
	}
	if e.Kind() != Role {
		return found[1:]
	}
	return found
}

func (c *chains) mayAssume(e *Entity) []*Entity {
	roles, ok := c.assumable[e]
	if ok {
		return roles
	}
	if caller, err := c.merged.Principal(e); err == nil {
		if e.Kind() == Role {
			caller.Role = caller.ARN
		}
		for _, role := range c.roles {
			if !role.Conflicted() && role.parse(c.merged.account) == nil && policy.MayAssume(caller, c.merged.ARN(role), role.parsed.trust) {
				roles = append(roles, role)
			}
		}
	}
	c.assumable[e] = roles
	return roles
}
