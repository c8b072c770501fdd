package iam

import (
	"cmp"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
)

func addUsers(all map[string]action) {
	all["CreateUser"] = action{"UserName! Path Tags", createUser}
	all["GetUser"] = reading(identity.User, "UserName", func(c *call, user target) ([]element, error) {
		return []element{group("User", c.describe(user, true)...)}, nil
	})
	all["ListUsers"] = listAll(identity.User, "Users", func(c *call, user target) []element { return c.describe(user, false) })
	all["UpdateUser"] = writing(identity.User, "NewUserName NewPath", updateUser)
	all["DeleteUser"] = writing(identity.User, "", deleteHolder)
}

func createUser(c *call) ([]element, error) {
	user, err := c.create(identity.User)
	if err != nil {
		return nil, err
	}
	if err := c.checkChange("", user.resource()); err != nil {
		return nil, err
	}
	c.changes = append(c.changes, user.Entity)
	return []element{group("User", c.describe(user, true)...)}, nil
}

// listAll returns the action that lists users or roles.
func listAll(k identity.Kind, name string, describe func(*call, target) []element) action {
	return action{"PathPrefix" + paged, func(c *call) ([]element, error) {
		if err := c.authorizeListing(k.String()); err != nil {
			return nil, err
		}
		return listing(c, name, c.visible(k), target.sortKey, func(t target) element { return group("member", describe(c, t)...) })
	}}
}

// authorizeListing authorizes an action on all resources of a type under the request's PathPrefix, as IAM does.
func (c *call) authorizeListing(resourceType string) error {
	return c.authorize(arn.IAM(c.stored.Account().ID, resourceType+cmp.Or(c.form.Get("PathPrefix"), "/")), nil)
}

// updateUser needs the permission for the user's old ARN and for its new one.
func updateUser(c *call, user target) ([]element, error) {
	name, path := cmp.Or(c.form.Get("NewUserName"), user.name()), cmp.Or(c.form.Get("NewPath"), user.Get(identity.Path))
	renamed := arn.IAM(c.stored.Account().ID, "user"+path+name)
	if err := cmp.Or(c.authorize(renamed, user.Tags()), c.checkName(identity.User, name, user.Entity), c.checkRelease(user)); err != nil {
		return nil, err
	}
	c.request.Resource, c.request.RelatedResource = user.arn(), renamed
	if err := c.checkChange(user.resource(), "user"+path+name); err != nil {
		return nil, err
	}
	c.edit(user, func(d *identity.Draft) {
		if renamed != user.arn() {
			d.KeepFirstName()
		}
		d.Set(identity.Name, name) // its time decides who keeps a name that two users have
		if c.form.Get("NewPath") != "" {
			d.Overwrite(identity.Path, path)
		}
	})
	return nil, nil
}

// deleteHolder deletes a user or a role.
func deleteHolder(c *call, t target) ([]element, error) {
	attached, _ := c.stored.Policies(t.Entity)
	switch {
	case len(c.stored.Keys(t.Entity)) > 0:
		return nil, deleteConflict("Cannot delete entity, must delete access keys first.")
	case len(t.All(identity.Inline)) > 0:
		return nil, deleteConflict("Cannot delete entity, must delete policies first.")
	case len(attached) > 0:
		return nil, deleteConflict("Cannot delete entity, must detach all policies first.")
	}
	if err := c.checkChange(t.resource(), ""); err != nil {
		return nil, err
	}
	return c.remove(t)
}

// addEmptyListings adds what tools ask for before they delete a user or a role. None of it exists here.
func addEmptyListings(all map[string]action) {
	empty := func(name string) []element { return []element{group(name), text("IsTruncated", "false")} }
	of := func(k identity.Kind, parameters, name string) action {
		return reading(k, parameters+paged, func(*call, target) ([]element, error) { return empty(name), nil })
	}
	all["ListGroupsForUser"] = of(identity.User, "", "Groups")
	all["ListMFADevices"] = of(identity.User, "UserName", "MFADevices")
	all["ListSSHPublicKeys"] = of(identity.User, "UserName", "SSHPublicKeys")
	all["ListSigningCertificates"] = of(identity.User, "UserName", "Certificates")
	all["ListServiceSpecificCredentials"] = of(identity.User, "UserName ServiceName AllUsers", "ServiceSpecificCredentials")
	all["ListInstanceProfilesForRole"] = of(identity.Role, "", "InstanceProfiles")
	all["ListGroups"] = action{"PathPrefix" + paged, func(c *call) ([]element, error) { return empty("Groups"), c.authorizeListing("group") }}
	all["ListVirtualMFADevices"] = action{"AssignmentStatus" + paged, func(c *call) ([]element, error) {
		return empty("VirtualMFADevices"), c.authorizeListing("mfa")
	}}
	for _, name := range []string{"GetLoginProfile", "DeleteLoginProfile"} {
		all[name] = reading(identity.User, "UserName", func(_ *call, user target) ([]element, error) {
			return nil, noSuchEntity("Login Profile for User %s cannot be found.", user.name())
		})
	}
}
