package iam

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/roundtabledb/roundtable/region/auth/identity"
)

const maxVersions = 5

// addPolicies adds the actions on managed policies.
func addPolicies(all map[string]action) {
	const k = identity.Policy
	all["CreatePolicy"] = action{"PolicyName! PolicyDocument! Path Description Tags", createPolicy}
	all["GetPolicy"] = reading(k, "", func(c *call, p target) ([]element, error) {
		return []element{group("Policy", c.describePolicy(p, len(c.stored.Holders()[p.ID()]), true)...)}, nil
	})
	all["ListPolicies"] = action{"Scope OnlyAttached PathPrefix PolicyUsageFilter" + paged, listPolicies}
	all["ListEntitiesForPolicy"] = reading(k, "EntityFilter PathPrefix PolicyUsageFilter"+paged, listHolders)
	all["DeletePolicy"] = writing(k, "", deletePolicy)
	all["CreatePolicyVersion"] = writing(k, "PolicyDocument! SetAsDefault", createVersion)
	all["ListPolicyVersions"] = reading(k, paged, func(c *call, p target) ([]element, error) {
		newestFirst := func(v identity.Version) string {
			n, _ := strconv.Atoi(v.ID[1:])
			return fmt.Sprintf("%010d", 1<<30-n)
		}
		return listing(c, "Versions", p.Versions(), newestFirst, func(v identity.Version) element { return group("member", describeVersion(v)...) })
	})
	all["GetPolicyVersion"] = reading(k, "VersionId!", onVersion(func(_ *call, _ target, v identity.Version) ([]element, error) {
		return []element{group("PolicyVersion", append(describeVersion(v), document("Document", v.Document))...)}, nil
	}))
	all["SetDefaultPolicyVersion"] = writing(k, "VersionId!", onVersion(func(c *call, p target, v identity.Version) ([]element, error) {
		c.edit(p, func(d *identity.Draft) { d.SetDefault(v) })
		return nil, nil
	}))
	all["DeletePolicyVersion"] = writing(k, "VersionId!", onVersion(func(c *call, p target, v identity.Version) ([]element, error) {
		if v.Default {
			return nil, deleteConflict("Cannot delete the default version of a policy.")
		}
		c.edit(p, func(d *identity.Draft) { d.RemoveVersion(v.ID) })
		return nil, nil
	}))
}

func (c *call) managedPolicy() (string, error) {
	doc, err := c.permissionsPolicy()
	return doc, cmp.Or(err, checkSize("PolicySize", maxManagedSize, doc))
}

func createPolicy(c *call) ([]element, error) {
	p, err := c.create(identity.Policy)
	if err != nil {
		return nil, err
	}
	doc, err := c.managedPolicy()
	if err != nil {
		return nil, err
	}
	p = c.edit(p, func(d *identity.Draft) {
		d.SetDefault(d.AddVersion(doc))
		if c.form.Has("Description") {
			d.Set(identity.Description, c.form.Get("Description"))
		}
	})
	return []element{group("Policy", c.describePolicy(p, 0, true)...)}, nil
}

// describePolicy omits the description and the tags from a listing, as IAM does.
func (c *call) describePolicy(p target, attachments int, whole bool) []element {
	fields := append(c.describe(p, whole),
		text("DefaultVersionId", p.DefaultVersion().ID), date("UpdateDate", p.Versions()[0].Created), text("IsAttachable", "true"),
		text("AttachmentCount", strconv.Itoa(attachments)), text("PermissionsBoundaryUsageCount", "0"))
	if whole && p.Has(identity.Description) {
		fields = append(fields, text("Description", p.Get(identity.Description)))
	}
	return fields
}

// wantsBoundaries reports whether a request lists only permissions boundaries, of which there are none.
func (c *call) wantsBoundaries() bool {
	return c.form.Get("PolicyUsageFilter") == "PermissionsBoundary"
}

func listPolicies(c *call) ([]element, error) {
	if err := c.authorizeListing("policy"); err != nil {
		return nil, err
	}
	holders, scope := c.stored.Holders(), c.form.Get("Scope")
	onlyAttached := c.form.Get("OnlyAttached") == "true" || c.form.Has("PolicyUsageFilter")
	policies := slices.DeleteFunc(c.visible(identity.Policy), func(p target) bool {
		return scope == "AWS" && !p.BuiltIn() || scope == "Local" && p.BuiltIn() || onlyAttached && len(holders[p.ID()]) == 0 || c.wantsBoundaries()
	})
	return listing(c, "Policies", policies, target.sortKey, func(p target) element {
		return group("member", c.describePolicy(p, len(holders[p.ID()]), false)...)
	})
}

func listHolders(c *call, p target) ([]element, error) {
	var holders []target
	for _, e := range c.stored.Holders()[p.ID()] {
		if noun := nouns[e.Kind()]; cmp.Or(c.form.Get("EntityFilter"), noun) == noun && !c.wantsBoundaries() {
			holders = append(holders, target{e, c.stored})
		}
	}
	holders, result, err := page(c, c.underPrefix(holders), target.sortKey)
	for _, k := range []identity.Kind{identity.User, identity.Role} {
		list := group("Policy" + nouns[k] + "s")
		for _, t := range holders {
			if t.Kind() == k {
				list.Children = append(list.Children, group("member", text(nouns[k]+"Name", t.name()), text(nouns[k]+"Id", t.ID())))
			}
		}
		result = append(result, list)
	}
	return append(result, group("PolicyGroups")), err
}

func deletePolicy(c *call, p target) ([]element, error) {
	switch {
	case len(c.stored.Holders()[p.ID()]) > 0:
		return nil, deleteConflict("Cannot delete a policy attached to entities.")
	case len(p.Versions()) > 1:
		return nil, deleteConflict("This policy has more than one version. Before you delete a policy, you must delete the policy's versions. " +
			"The default version is deleted with the policy.")
	}
	return c.remove(p)
}

func createVersion(c *call, p target) ([]element, error) {
	doc, err := c.managedPolicy()
	if err != nil {
		return nil, err
	}
	if len(p.Versions()) >= maxVersions {
		return nil, limitExceeded("A managed policy can have up to %d versions. Before you create a new version, you must delete an existing version.", maxVersions)
	}
	var v identity.Version
	c.edit(p, func(d *identity.Draft) {
		v = d.AddVersion(doc)
		if v.Default = c.form.Get("SetAsDefault") == "true"; v.Default {
			d.SetDefault(v)
		}
	})
	c.request.RelatedResource = v.ID
	return []element{group("PolicyVersion", describeVersion(v)...)}, nil
}

func describeVersion(v identity.Version) []element {
	return []element{text("VersionId", v.ID), text("IsDefaultVersion", strconv.FormatBool(v.Default)), date("CreateDate", v.Created)}
}

// onVersion finds the version that a request names.
func onVersion(run func(*call, target, identity.Version) ([]element, error)) func(*call, target) ([]element, error) {
	return func(c *call, p target) ([]element, error) {
		c.request.RelatedResource = c.form.Get("VersionId")
		for _, v := range p.Versions() {
			if v.ID == c.form.Get("VersionId") {
				return run(c, p, v)
			}
		}
		return nil, noSuchEntity("Policy %s version %s does not exist or is not attachable.", p.arn(), c.form.Get("VersionId"))
	}
}
