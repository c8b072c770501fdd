package auth

import (
	"net/http"
	"slices"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// The methods of this file use the node's copy of the identity store, also while that is disabled. They accept a nil
// Verifier, which knows no accounts.

func (v *Verifier) directory() *identity.Directory {
	if v == nil || v.stored == nil {
		return nil
	}
	d, _ := v.stored()
	return d
}

// Member returns a member account, which may be closed, or nil.
func (v *Verifier) Member(id string) *identity.Account {
	if d := v.directory(); d != nil {
		return d.Member(id)
	}
	return nil
}

// Members returns the member accounts, including the closed ones, in order of ID.
func (v *Verifier) Members() []*identity.Account {
	if d := v.directory(); d != nil {
		return d.Members()
	}
	return nil
}

// HasMembers implements validate.Accounts.
func (v *Verifier) HasMembers() bool {
	d := v.directory()
	return d != nil && d.HasMembers()
}

// Owner implements validate.Accounts.
func (v *Verifier) Owner(id string) (member string, exists bool) {
	switch {
	case v == nil:
		return "", false
	case id == v.o.Account || slices.Contains(v.o.AccountAliases, id):
		return "", true
	case v.Member(id) != nil:
		return id, true
	}
	return "", false
}

// AccountOf returns an account, for the checks of its policies. member is empty for the management account.
func (v *Verifier) AccountOf(member string) policy.Account {
	d := v.directory()
	if d == nil {
		d = identity.NewDirectory(v.Account())
	}
	return d.AccountOf(member)
}

// exemptMember returns the caller of a request that is not checked, if its key is a member account's. That has full
// access to its own account. Such a key that does not work, or not yet, must not fall back on the management account.
func (v *Verifier) exemptMember(service string, r *http.Request) (*policy.Principal, error) {
	id, d := SignedAccessKey(r), v.directory()
	if !isMarkedAsMember(id) && (d == nil || !d.HasMembers() || d.Credential(id) == nil || d.Credential(id).Principal.Member == "") {
		return nil, nil
	}
	c, err := v.claim(service, r)
	if err != nil {
		return &policy.Principal{Key: c.scope.accessKey}, err
	}
	p := *c.key.Principal
	p.Unlimited, p.Policies = true, nil
	return &p, nil
}
