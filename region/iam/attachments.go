package iam

import (
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth/identity"
)

// maxAttached has the highest values to which IAM's quotas can be raised.
var maxAttached = map[identity.Kind]int{identity.User: 20, identity.Role: 25}

// addAttachments adds the actions on the inline and managed policies of users and roles.
func addAttachments(all map[string]action) {
	for _, k := range []identity.Kind{identity.User, identity.Role} {
		noun := nouns[k]
		all["Put"+noun+"Policy"] = writing(k, "PolicyName! PolicyDocument!", putInline)
		all["Get"+noun+"Policy"] = reading(k, "PolicyName!", getInline)
		all["Delete"+noun+"Policy"] = writing(k, "PolicyName!", deleteInline)
		all["List"+noun+"Policies"] = reading(k, paged, func(c *call, t target) ([]element, error) {
			names := slices.Collect(maps.Keys(t.All(identity.Inline)))
			return listing(c, "PolicyNames", names, itself, func(name string) element { return text("member", name) })
		})
		all["Attach"+noun+"Policy"] = writing(k, "PolicyArn!", attach)
		all["Detach"+noun+"Policy"] = writing(k, "PolicyArn!", detach)
		all["ListAttached"+noun+"Policies"] = reading(k, "PathPrefix"+paged, listAttached)
	}
}

// inlineName returns the request's PolicyName as the holder spells it, and whether the holder has such a policy.
func (c *call) inlineName(t target) (string, bool) {
	name := c.form.Get("PolicyName")
	if t.Has(identity.Inline + name) {
		return name, true
	}
	for _, own := range slices.Sorted(maps.Keys(t.All(identity.Inline))) {
		if strings.EqualFold(own, name) {
			return own, true
		}
	}
	return name, false
}

func putInline(c *call, t target) ([]element, error) {
	doc, err := c.permissionsPolicy()
	if err != nil {
		return nil, err
	}
	name, _ := c.inlineName(t)
	before := 0
	for _, other := range t.All(identity.Inline) {
		before += sizeOf(other)
	}
	// An imported holder may be above the limit already.
	if limit := maxInlineSize[t.Kind()]; before-sizeOf(t.Get(identity.Inline+name))+sizeOf(doc) > max(limit, before) {
		return nil, limitExceeded("Maximum policy size of %d bytes exceeded for %s %s", limit, t.Kind(), t.name())
	}
	c.request.RelatedResource = name
	c.edit(t, func(d *identity.Draft) { d.Overwrite(identity.Inline+name, doc) })
	return nil, nil
}

func noSuchInline(t target, name string) error {
	return noSuchEntity("The %s policy with name %s cannot be found.", t.Kind(), name)
}

func getInline(c *call, t target) ([]element, error) {
	name, ok := c.inlineName(t)
	if !ok {
		return nil, noSuchInline(t, name)
	}
	return []element{text(selector(t.Kind()), t.name()), text("PolicyName", name), document("PolicyDocument", t.Get(identity.Inline+name))}, nil
}

func deleteInline(c *call, t target) ([]element, error) {
	name, ok := c.inlineName(t)
	if !ok {
		return nil, noSuchInline(t, name)
	}
	c.request.RelatedResource = name
	c.edit(t, func(d *identity.Draft) { d.Remove(identity.Inline + name) })
	return nil, nil
}

func attach(c *call, t target) ([]element, error) {
	c.request.RelatedResource = c.policyARN()
	p := c.stored.PolicyByARN(c.form.Get("PolicyArn"))
	if p == nil {
		return nil, c.noSuchPolicy()
	}
	version, _ := identity.RequiredVersion(p)
	if err := c.requireVersion(version, "The policy "+p.Get(identity.Name)); err != nil {
		return nil, err
	}
	if attached, _ := c.stored.Policies(t.Entity); len(attached) >= maxAttached[t.Kind()] && !slices.Contains(attached, p) {
		return nil, limitExceeded("Cannot exceed quota for PoliciesPer%s: %d", nouns[t.Kind()], maxAttached[t.Kind()])
	}
	c.edit(t, func(d *identity.Draft) { d.Overwrite(identity.Attached+p.ID(), "") })
	return nil, nil
}

func detach(c *call, t target) ([]element, error) {
	c.request.RelatedResource = c.policyARN()
	p := c.stored.PolicyByARN(c.form.Get("PolicyArn"))
	if p == nil || !t.Has(identity.Attached+p.ID()) {
		return nil, noSuchEntity("Policy %s was not found.", c.form.Get("PolicyArn"))
	}
	c.edit(t, func(d *identity.Draft) { d.Remove(identity.Attached + p.ID()) })
	return nil, nil
}

func listAttached(c *call, t target) ([]element, error) {
	var attached []target
	policies, _ := c.stored.Policies(t.Entity)
	for _, p := range policies {
		attached = append(attached, target{p, c.stored})
	}
	return listing(c, "AttachedPolicies", c.underPrefix(attached), target.sortKey, func(p target) element {
		return group("member", text("PolicyName", p.name()), text("PolicyArn", p.arn()))
	})
}
