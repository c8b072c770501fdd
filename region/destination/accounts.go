package destination

import (
	"slices"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// CheckGrant refuses a member account that has no grant for any of the names of an operator's resource.
// The error does not depend on whether that exists. member is empty for the management account, which needs no grant.
func CheckGrant(accounts *auth.Verifier, member string, kind identity.Resource, names ...string) error {
	if member == "" || slices.ContainsFunc(names, func(name string) bool { return accounts.Member(member).MayUse(kind, name) }) {
		return nil
	}
	return awsjson.NewException("AccessDeniedException", "Account %s has no grant for %s %.128q. An operator can give one with: roundtable account grant %[1]s %[2]s NAME", member, kind, names[0])
}

// OfOperator returns what an operator needs in place of a need on a member account's resource, whose ARN is given.
// The operator's own policies must allow it. The resource's policy can deny it, but does not have to allow it.
func OfOperator(n access.Need, resourceARN string) []access.Need {
	allowed, notDenied := n, n
	allowed.Resource, allowed.ARN = "", resourceARN
	notDenied.DenyOnly = true
	return []access.Need{allowed, notDenied}
}
