package destination

import (
	"slices"

	"github.com/roundtabledb/roundtable/region/auth"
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
