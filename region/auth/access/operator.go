package access

import (
	"cmp"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// accessMembers is what an operator needs for any table of a member account, besides the action on that table.
// Policies from before the accounts often have a wildcard for the account's ID.
var accessMembers = Need{Service: "roundtable", Action: "AccessMemberAccounts", Resource: "cluster", Hint: " (the table belongs to a member account)"}

// OfOperator returns what an operator needs in place of a need on a member account's resource, whose ARN is given.
// The operator's own policies must allow it. The resource's policy can deny it, but does not have to allow it.
func OfOperator(n Need, resourceARN string) []Need {
	allowed, notDenied := n, n
	allowed.Resource, allowed.ARN = "", resourceARN
	notDenied.DenyOnly = true
	return []Need{accessMembers, allowed, notDenied}
}

// Operate authorizes an action of the operations port. Only identity-based policies count, so a
// table's resource policy can neither appoint an operator nor lock one out.
func (g *Guard) Operate(r *awsjson.Request, action, resource string) error {
	if owner, _ := arn.Parse(resource); r.Caller.Member != "" && r.Caller.Member != owner.Account {
		return refuse(r, &policy.Request{Action: action, Resource: resource}, " because only the management account has operators")
	}
	if r.Caller.Unlimited {
		return nil
	}
	if owner, _ := arn.Parse(resource); r.Caller.Member == "" && owner.Account != cmp.Or(g.Account, cluster.DefaultAccount) && policy.IsAccountID(owner.Account) {
		if err := g.decide(r, new(accessMembers)); err != nil {
			return err
		}
	}
	var tagged Need
	if table, ok := arn.Parse(resource); ok && table.Service == awsjson.DynamoDB.Name {
		tagged = *g.resolve(r, &Need{Resource: Resource(resource), Region: table.Region})
	}
	e := g.evaluate(r, &Need{}, action, resource)
	e.tagged = &tagged
	return e.permits((*evaluation).operate)
}

func (e *evaluation) operate() error {
	r, request := e.call.request, &e.Request
	switch decision, err := policy.Decide(r.Caller.Policies, request); {
	case err != nil:
		return err
	case decision == policy.Allowed:
		return nil
	case decision == policy.Denied:
		return refuse(r, request, policy.ExplainDenial(request)+e.tagHint())
	}
	return refuse(r, request, " because no identity-based policy allows the "+request.Action+" action"+e.tagHint())
}
