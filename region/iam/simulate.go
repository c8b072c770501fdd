package iam

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// The limits of one simulation.
const (
	maxEvaluations    = 1000
	maxSimulatedBytes = 32 << 10
	maxContextBytes   = 4 << 10
	// The time is checked only between evaluations. One can take time in proportion to the product of these two,
	// because a policy variable is replaced by a value, and the result is compared with each value of a key.
	maxContextValues     = 50
	maxContextValueBytes = 256
	maxSimulationTime    = 2 * time.Second
)

var (
	actionConstraint      = matching(3, 128, `[\w-]+:\w+`)
	resourceConstraint    = matching(1, 2048, `\*|arn:[^:]*:[^:]*:[^:]*:[^:]*:.+`)
	contextTypeConstraint = matching(1, 64, `(string|numeric|boolean|ip|binary|date)(List)?`)

	decisions = map[policy.Decision]string{policy.Allowed: "allowed", policy.Denied: "explicitDeny", policy.Unmentioned: "implicitDeny"}
)

func addDiagnostics(all map[string]action) {
	all["GetAccessKeyLastUsed"] = action{"AccessKeyId!", getKeyLastUsed}
	all["SimulatePrincipalPolicy"] = action{"PolicySourceArn! ActionNames! ResourceArns ContextEntries PolicyInputList ResourcePolicy" + paged, simulate}
}

// simulation is what all evaluations of a request share.
type simulation struct {
	account   policy.Account
	principal *policy.Principal
	// resourcePolicy may be nil.
	resourcePolicy *policy.Document
	context        map[string][]string
}

// simulate reads no table, so it tells nothing about one. As on AWS, the request supplies resource policies and tags.
func simulate(c *call) ([]element, error) {
	s := simulation{account: c.stored.Account()}
	var err error
	if s.principal, err = c.simulatedPrincipal(); err != nil {
		return nil, err
	}
	if err := cmp.Or(s.readPolicies(c.form), s.readContext(c)); err != nil {
		return nil, err
	}
	names, resources, err := simulatedRequests(c.form)
	if err != nil {
		return nil, err
	}
	indexes := make([]int, len(names)*len(resources))
	for i := range indexes {
		indexes[i] = i
	}
	indexes, next, err := page(c, indexes, func(i int) string { return fmt.Sprintf("%04d", i) })
	if err != nil {
		return nil, err
	}
	results, began := group("EvaluationResults"), time.Now()
	for _, i := range indexes {
		if time.Since(began) > maxSimulationTime {
			return nil, invalidInput("The simulation takes too long. Use a lower MaxItems.")
		}
		result, err := s.evaluate(names[i/len(resources)], resources[i%len(resources)])
		if err != nil {
			return nil, failure(http.StatusInternalServerError, "PolicyEvaluation")("The policies cannot be evaluated: %v", err)
		}
		results.Children = append(results.Children, result)
	}
	return append(next, results), nil
}

// simulatedPrincipal authorizes the request, and returns the user, or a new session of the role.
func (c *call) simulatedPrincipal() (*policy.Principal, error) {
	given := c.form.Get("PolicySourceArn")
	parsed, _ := arn.Parse(given)
	kind, name := identity.User, given[strings.LastIndexByte(given, '/')+1:]
	if strings.HasPrefix(parsed.Resource, "role/") {
		kind = identity.Role
	}
	t, account := c.lookUp(kind, name), c.stored.Account()
	if own := parsed.Account == account.ID || slices.Contains(account.Aliases, parsed.Account); !own || t.Entity == nil {
		return nil, cmp.Or(c.authorize(given, nil), noSuchEntity("The %s %s cannot be found in this account.", kind, given))
	}
	if err := c.authorize(t.arn(), t.Tags()); err != nil {
		return nil, err
	}
	p, err := t.in.Principal(t.Entity)
	if err != nil {
		return nil, invalidInput("The %s %s has no access, because %v.", kind, t.name(), err)
	}
	if t.in == c.file {
		p.ID, p.Stored = "", nil
	}
	if kind == identity.User {
		p.User = t.name()
		return p, nil
	}
	p.Role, p.ARN = p.ARN, "arn:aws:sts::"+account.ID+":assumed-role/"+t.name()+"/simulation"
	p.EarliestIssue, p.LatestIssue = c.now, c.now
	return p, nil
}

func (s *simulation) readPolicies(form url.Values) error {
	texts, ofResource := members(form, "PolicyInputList", ""), form.Get("ResourcePolicy")
	if len(strings.Join(texts, ""))+len(ofResource) > maxSimulatedBytes {
		return invalidInput("PolicyInputList and ResourcePolicy may have %d bytes together.", maxSimulatedBytes)
	}
	for i, text := range texts {
		d, err := policy.ParseNew(text)
		if err != nil {
			return invalidInput("Policy %d of PolicyInputList is invalid: %v", i+1, err)
		}
		s.principal.Policies = append(s.principal.Policies, s.account.Resolve(d))
	}
	if ofResource == "" {
		return nil
	}
	d, err := policy.ParseResource([]byte(ofResource))
	if err := cmp.Or(policy.Validate(ofResource, true), err); err != nil {
		return invalidInput("ResourcePolicy is invalid: %v", err)
	}
	s.resourcePolicy = s.account.Resolve(d)
	return nil
}

// readContext supplies the keys that describe the principal, the region and the time, unless the request has them.
func (s *simulation) readContext(c *call) error {
	p := s.principal
	s.context = map[string][]string{
		"aws:principalarn": {cmp.Or(p.Role, p.ARN)}, "aws:principalaccount": {s.account.ID}, "aws:requestedregion": {c.Guard.Region},
		"aws:currenttime": {c.now.UTC().Format(time.RFC3339)}, "aws:epochtime": {strconv.FormatInt(c.now.Unix(), 10)},
	}
	if p.User != "" {
		s.context["aws:username"] = []string{p.User}
	}
	for tag, value := range p.Tags {
		s.context["aws:principaltag/"+tag] = []string{value}
	}
	size, count := 0, 0
	for i, name := range members(c.form, "ContextEntries", ".ContextKeyName") {
		key, err := policy.ContextKey(name)
		if err != nil {
			return invalidInput("Entry %d of ContextEntries is invalid: %v", i+1, err)
		}
		if kind := memberName("ContextEntries", i, ".ContextKeyType"); c.form.Has(kind) {
			if violation := contextTypeConstraint.violation(c.form.Get(kind)); violation != "" {
				return violates(kind, violation)
			}
		}
		values := members(c.form, memberName("ContextEntries", i, ".ContextKeyValues"), "")
		if size += len(name) + len(strings.Join(values, " ")); size > maxContextBytes {
			return invalidInput("ContextEntries may have %d bytes of names and values.", maxContextBytes)
		}
		if count += len(values); count > maxContextValues || slices.ContainsFunc(values, func(v string) bool { return len(v) > maxContextValueBytes }) {
			return invalidInput("ContextEntries may have %d values of up to %d bytes each.", maxContextValues, maxContextValueBytes)
		}
		s.context[key] = values
	}
	return nil
}

// contextEntryNames is listedNames for ContextEntries, whose members have lists of their own.
func contextEntryNames(form url.Values) (names []string) {
	for i := range members(form, "ContextEntries", ".ContextKeyName") {
		entry := memberName("ContextEntries", i, "")
		names = append(names, entry+".ContextKeyName", entry+".ContextKeyType", entry+".ContextKeyValues")
		for j := range members(form, entry+".ContextKeyValues", "") {
			names = append(names, memberName(entry+".ContextKeyValues", j, ""))
		}
	}
	return names
}

func simulatedRequests(form url.Values) (names, resources []string, _ error) {
	names, resources = members(form, "ActionNames", ""), members(form, "ResourceArns", "")
	if len(resources) == 0 {
		resources = []string{"*"}
	}
	if n := len(names) * len(resources); n == 0 || n > maxEvaluations {
		return nil, nil, invalidInput("A simulation needs from 1 to %d combinations of an action and a resource.", maxEvaluations)
	}
	for _, name := range names {
		if violation := actionConstraint.violation(name); violation != "" {
			return nil, nil, violates("ActionNames", violation)
		}
	}
	for _, resource := range resources {
		if violation := resourceConstraint.violation(resource); violation != "" {
			return nil, nil, violates("ResourceArns", violation)
		}
	}
	return names, resources, nil
}

func (s *simulation) evaluate(action, resource string) (element, error) {
	r := policy.Request{Action: action, Resource: resource, Caller: s.principal}
	if parsed, _ := arn.Parse(resource); slices.Contains(s.account.Aliases, parsed.Account) {
		r.Resource = strings.Replace(resource, ":"+parsed.Account+":", ":"+s.account.ID+":", 1)
	} else {
		r.Foreign = strings.HasPrefix(resource, "arn:aws:dynamodb:") && policy.IsAccountID(parsed.Account) && parsed.Account != s.account.ID
	}
	decision, keys, err := policy.Simulate(r, s.resourcePolicy, s.context)
	missing := group("MissingContextValues")
	for _, key := range keys {
		missing.Children = append(missing.Children, text("member", key))
	}
	return group("member", text("EvalActionName", action), text("EvalResourceName", resource), text("EvalDecision", decisions[decision]), missing), err
}
