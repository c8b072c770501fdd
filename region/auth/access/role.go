package access

import (
	"cmp"
	"strings"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// Assume returns an error unless the caller of r may assume a role. The role's trust policy must name the caller.
// If it names only the account, or the role is in another one, the caller's own policies must allow the action too. values holds the request's
// values of condition keys, which are in lower case. Only a tag of the role can have an empty value.
func (g *Guard) Assume(r *awsjson.Request, role string, trust *policy.Document, values map[string]string) error {
	if r.Caller == nil {
		return nil
	}
	request := policy.Request{Action: "sts:" + r.Operation, Resource: role, Caller: r.Caller, Values: func(key string) ([]string, error) {
		if value, ok := values[strings.ToLower(key)]; value != "" || ok && (strings.HasPrefix(key, policy.ResourceTagPrefix) || strings.HasPrefix(key, policy.IAMResourceTagPrefix)) {
			return known(value, true)
		}
		if key == "aws:principalaccount" && r.Caller.Account() == "" {
			return nil, policy.ErrUnknownValue // AWS does not document its value for a web identity
		}
		return g.values(r, &Need{Action: r.Operation}, key)
	}}
	own, err := policy.Decide(r.Caller.Policies, &request)
	if err != nil {
		return err
	}
	owner, _ := arn.Parse(role)
	request.Delegated, request.Foreign = own == policy.Allowed, cmp.Or(r.Caller.Member, g.Account) != owner.Account
	// The providers of web identities are the management account's. Their callers have no policies.
	needsOwn := request.Foreign && r.Caller.Account() != "" && !r.Caller.Unlimited
	trusted, err := policy.Decide([]*policy.Document{trust}, &request)
	if err != nil {
		return err
	}
	if own == policy.Denied || trusted != policy.Allowed || needsOwn && !request.Delegated {
		return refuse(r, &request, "")
	}
	return nil
}
