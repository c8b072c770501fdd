package iam

import (
	"cmp"
	"context"
	"net/http"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/awsquery"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage"
)

// Principals binds the users and roles in policies to their IDs. member is the policy's account, or empty.
type Principals interface {
	// BindNew returns the bindings of a policy that is being saved, or none if the region does not store any.
	// It fails if the policy names nobody.
	BindNew(stored *identity.Directory, member string, d *policy.Document) (policy.Bindings, error)
	// CheckChange refuses to create, rename or delete a user or role if an unbound policy would then mean somebody
	// else. from and to are the resource parts of its ARNs, and empty where it does not exist.
	CheckChange(ctx context.Context, stored *identity.Directory, member, from, to string) error
}

// trustPolicy returns a parameter's trust policy in the form in which it is stored.
func (c *call) trustPolicy(parameter string) (policy.Bound, error) {
	var d *policy.Document
	text, err := c.document(parameter, func(text string) (_ *policy.Document, err error) {
		d, err = identity.ParseTrust(text)
		return d, err
	})
	if err := cmp.Or(err, checkSize("ACLSizePerRole", maxTrustSize, text)); err != nil {
		return policy.Bound{}, err
	}
	bindings, err := c.Store.BindNew(c.all, c.request.Account, d)
	if err != nil {
		return policy.Bound{}, malformed("Invalid principal in policy: %v.", err)
	}
	return policy.Bound{Text: text, Bindings: bindings}, nil
}

// showTrust returns a role's trust policy with the current ARNs of its principals.
func (c *call) showTrust(role target) string {
	saved := role.Get(identity.Trust)
	d, bindings, err := role.BoundTrust()
	if err != nil {
		return saved // the status reports the role, and reading its policy helps to repair it
	}
	if c.binder == nil {
		c.binder = identity.NewBinder(c.stored, c.file)
	}
	shown, _ := c.binder.Show(policy.Bound{Text: saved, Bindings: bindings}, c.stored.Account().Names(d)) // the text has been parsed
	return shown
}

// resource returns the resource part of the ARN.
func (t target) resource() string { return t.Kind().String() + t.Get(identity.Path) + t.name() }

// checkChange is Principals.CheckChange with IAM's errors.
func (c *call) checkChange(from, to string) error {
	switch err := c.Store.CheckChange(c.ctx, c.all, c.request.Account, from, to); {
	case err == nil:
		return nil
	case storage.KindOf(err) != storage.Validation:
		return failure(http.StatusServiceUnavailable, "ServiceUnavailable")("%s", err)
	case to == "":
		return deleteConflict("%s", err)
	default:
		return awsquery.Invalid("%s", err)
	}
}
