package iam

import "github.com/roundtabledb/roundtable/region/auth/identity"

func addRoles(all map[string]action) {
	all["CreateRole"] = action{"RoleName! AssumeRolePolicyDocument! Path Description MaxSessionDuration Tags", createRole}
	all["GetRole"] = reading(identity.Role, "", func(c *call, role target) ([]element, error) { return c.roleResult(role), nil })
	all["ListRoles"] = listAll(identity.Role, "Roles", func(c *call, role target) []element { return c.describeRole(role, false) })
	all["UpdateRole"] = writing(identity.Role, "Description MaxSessionDuration", func(c *call, role target) ([]element, error) {
		c.edit(role, c.setRoleSettings)
		return nil, nil
	})
	all["UpdateRoleDescription"] = writing(identity.Role, "Description!", func(c *call, role target) ([]element, error) {
		return c.roleResult(c.edit(role, c.setRoleSettings)), nil
	})
	all["UpdateAssumeRolePolicy"] = writing(identity.Role, "PolicyDocument!", func(c *call, role target) ([]element, error) {
		trust, err := c.trustPolicy("PolicyDocument")
		c.edit(role, func(d *identity.Draft) { d.SetTrust(trust) })
		return nil, err
	})
	all["DeleteRole"] = writing(identity.Role, "", deleteHolder)
}

func createRole(c *call) ([]element, error) {
	role, err := c.create(identity.Role)
	if err != nil {
		return nil, err
	}
	trust, err := c.trustPolicy("AssumeRolePolicyDocument")
	if err != nil {
		return nil, err
	}
	if err := c.checkChange("", role.resource()); err != nil {
		return nil, err
	}
	return c.roleResult(c.edit(role, func(d *identity.Draft) {
		d.SetTrust(trust)
		d.Set(identity.MaxDuration, "3600")
		c.setRoleSettings(d)
	})), nil
}

func (c *call) setRoleSettings(d *identity.Draft) {
	for parameter, attribute := range map[string]string{"Description": identity.Description, "MaxSessionDuration": identity.MaxDuration} {
		if c.form.Has(parameter) {
			d.Overwrite(attribute, c.form.Get(parameter))
		}
	}
}

func (c *call) roleResult(role target) []element {
	return []element{group("Role", c.describeRole(role, true)...)}
}

func (c *call) describeRole(role target, withTags bool) []element {
	fields := append(c.describe(role, withTags),
		document("AssumeRolePolicyDocument", c.showTrust(role)), text("MaxSessionDuration", role.Get(identity.MaxDuration)))
	if role.Has(identity.Description) {
		fields = append(fields, text("Description", role.Get(identity.Description)))
	}
	return fields
}
