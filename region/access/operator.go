package access

import (
	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/policy"
)

// Operate authorizes an action of the operations port. Only identity-based policies count, so a
// table's resource policy can neither appoint an operator nor lock one out.
func (g *Guard) Operate(r *awsjson.Request, action, resource string) error {
	if r.Caller.Unlimited {
		return nil
	}
	request := policy.Request{
		Action: action, Resource: resource, Caller: r.Caller,
		Values: func(key string) ([]string, error) { return g.values(r, &Need{}, key) },
	}
	switch decision, err := policy.Decide(r.Caller.Policies, &request); {
	case err != nil:
		return err
	case decision == policy.Allowed:
		return nil
	case decision == policy.Denied:
		return refuse(r, &request, policy.ExplainDenial(&request))
	}
	return refuse(r, &request, " because no identity-based policy allows the "+action+" action")
}
