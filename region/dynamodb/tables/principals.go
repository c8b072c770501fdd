package tables

import (
	"context"
	"errors"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Principals binds the users and roles in resource policies to their IDs.
type Principals interface {
	// Bind returns the form in which a valid new policy is stored. It fails if the policy names nobody.
	Bind(ctx context.Context, member, text string) (stored string, err error)
	// Show returns a stored policy with the current ARNs of its principals.
	Show(ctx context.Context, member, stored string) (text string, err error)
}

func (pc *policyChecker) bindPolicy(ctx context.Context, text string) (string, error) {
	if pc.principals == nil {
		return text, nil
	}
	stored, err := pc.principals.Bind(ctx, pc.member, text)
	if unknown, ok := errors.AsType[identity.UnknownPrincipalError](err); ok {
		return "", awsjson.Validationf(invalid+"Invalid principal in policy document: %v", unknown)
	}
	return stored, err
}

// bindPolicies binds the policies of a table that is about to be created.
func (pc *policyChecker) bindPolicies(ctx context.Context, t *schema.Table) (err error) {
	for label, p := range t.Policies {
		if p.Text, err = pc.bindPolicy(ctx, p.Text); err != nil {
			return err
		}
		t.Policies[label] = p
	}
	return nil
}

func (pc *policyChecker) showPolicy(ctx context.Context, stored string) (string, error) {
	if pc.principals == nil {
		p, err := policy.DecodeBound(stored)
		return p.Text, err
	}
	return pc.principals.Show(ctx, pc.member, stored)
}
