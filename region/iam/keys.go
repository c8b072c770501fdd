package iam

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/identity"
)

const maxKeysPerUser = 2

func addKeys(all map[string]action) {
	all["CreateAccessKey"] = writing(identity.User, "UserName", createKey)
	all["ListAccessKeys"] = reading(identity.User, "UserName"+paged, func(c *call, user target) ([]element, error) {
		order := func(key *identity.Entity) string { return key.Get(identity.AccessKeyID) + " " + key.ID() }
		return listing(c, "AccessKeyMetadata", user.in.Keys(user.Entity), order, func(key *identity.Entity) element {
			return group("member", c.describeKey(user, key)...)
		})
	})
	all["UpdateAccessKey"] = onKey("Status!", func(c *call, key *identity.Entity) *identity.Entity {
		return key.Edit(c.now, func(d *identity.Draft) {
			if c.form.Get("Status") == "Active" {
				d.Activate()
			} else {
				d.Deactivate(c.Guard.Region)
			}
		})
	})
	all["DeleteAccessKey"] = onKey("", deleteKey)
}

func deleteKey(c *call, key *identity.Entity) *identity.Entity {
	// A key without the mark, as from an earlier release, would now pass for a made-up one, which has full access.
	if id := key.Get(identity.AccessKeyID); c.Verifier.AcceptsAny() && !auth.IsMarked(id) {
		c.changes = append(c.changes, identity.RetiredKeyID(id))
	}
	return key.Delete()
}

// createKey is the only action that returns a secret.
func createKey(c *call, user target) ([]element, error) {
	if len(c.stored.Keys(user.Entity)) >= maxKeysPerUser {
		return nil, limitExceeded("Cannot exceed quota for AccessKeysPerUser: %d", maxKeysPerUser)
	}
	key := identity.NewKey(c.Verifier.NewAccessKeyID(c.request.Account), user.Entity, c.now)
	c.changes, c.request.RelatedResource = append(c.changes, key), key.Get(identity.AccessKeyID)
	return []element{group("AccessKey", append(c.describeKey(user, key), text("SecretAccessKey", key.Get(identity.Secret)))...)}, nil
}

func (c *call) describeKey(user target, key *identity.Entity) []element {
	status := "Active"
	if !key.Active() || user.in == c.file && c.stored.Revoked(key.ID()) {
		status = "Inactive"
	}
	return []element{text("UserName", user.name()), text("AccessKeyId", key.Get(identity.AccessKeyID)), text("Status", status), date("CreateDate", key.Created())}
}

// onKey returns an action that changes a user's key.
func onKey(parameters string, change func(*call, *identity.Entity) *identity.Entity) action {
	return writing(identity.User, "UserName AccessKeyId! "+parameters, func(c *call, user target) ([]element, error) {
		id := c.form.Get("AccessKeyId")
		// Concurrent imports can give a user two keys with one ID.
		keys := slices.DeleteFunc(slices.Clone(c.stored.Keys(user.Entity)), func(key *identity.Entity) bool { return key.Get(identity.AccessKeyID) != id })
		if len(keys) == 0 {
			return nil, noSuchEntity("The Access Key with id %s cannot be found.", id)
		}
		for _, key := range keys {
			if c.file.ByID(key.ID()) != nil { // under another user's name
				return nil, unmodifiable("The access key %s is also in the nodes' credentials file. Remove it there first.", id)
			}
			changed := change(c, key)
			c.changes, c.request.RelatedResource = append(c.changes, changed), strings.TrimSpace(id+" "+c.form.Get("Status"))
		}
		return nil, nil
	})
}
