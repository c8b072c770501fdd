package access

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// WithCaller returns a context in which Require, CheckCopy and CheckKeys judge the caller of r. It is for
// the operations port; the context of an API operation has its caller already.
func (g *Guard) WithCaller(ctx context.Context, r *awsjson.Request) context.Context {
	if r == nil || r.Caller == nil {
		return ctx
	}
	return context.WithValue(ctx, callKey{}, call{g, r})
}

// CheckKeys refuses to show arbitrary keys of a table, or of one of its indexes, to a caller whom
// policies keep from some of them: by a Deny of any read, or by allowing reads only of certain
// leading keys or attributes. A caller whose policies say nothing about reading the table passes.
func CheckKeys(ctx context.Context, table, index string) error {
	c, restricted := ctx.Value(callKey{}).(call)
	if !restricted {
		return nil
	}
	// Reading either of these reveals the keys.
	sources := []string{"table/" + table}
	if index != "" {
		sources = append(sources, "table/"+table+"/index/"+index)
	}
	reads := fullReads(sources)
	for _, need := range reads {
		need.DenyOnly = true
		if err := c.guard.decide(c.request, &need); err != nil {
			return err
		}
	}
	limited, err := c.limitedToItems(table)
	if !limited {
		return err
	}
	for _, need := range reads {
		probe := *c.request // a refusal sets the resource for the audit log
		if c.guard.decide(&probe, &need) == nil {
			return nil
		}
	}
	return c.guard.decide(c.request, &reads[0])
}

func fullReads(resources []string) (needs []Need) {
	for _, resource := range resources {
		for _, action := range readActions {
			needs = append(needs, Need{
				Action: action, Resource: resource, AllItems: true, Values: fullRead, Hint: " (the result may show any item)",
			})
		}
	}
	return needs
}

// limitedToItems reports whether a policy allows the caller to read the table, or any of its
// indexes, for certain leading keys or attributes only.
func (c call) limitedToItems(table string) (bool, error) {
	resources := []string{"table/" + table}
	attached, err := c.guard.policiesOf(c.guard.resolve(c.request, &Need{Resource: resources[0]}))
	if err != nil {
		return false, err
	}
	if c.guard.Tables != nil {
		t, err := c.guard.Tables.Lookup(table)
		if err != nil {
			return false, err
		}
		for _, x := range t.Indexes {
			resources = append(resources, "table/"+table+"/index/"+x.Name)
		}
	}
	documents := slices.Concat(c.request.Caller.Policies, attached)
	for _, need := range fullReads(resources) {
		n := c.guard.resolve(c.request, &need)
		e := c.guard.evaluate(c.request, n, n.service()+":"+n.Action, c.guard.arn(n))
		e.Foreign = n.member != c.request.Caller.Member
		limited, err := policy.Restricts(documents, &e.Request)
		if limited || err != nil {
			return limited, err
		}
	}
	return false, nil
}
