package policy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
)

// Scope describes where a policy is used.
type Scope struct {
	Account string
	// Exists is that of Account.
	Exists func(id string) bool
	// Resource is the ARN of the table or stream that a resource policy is attached to.
	Resource string
	// Principals are the ARNs of all users, roles and OIDC providers; nil if they are not known.
	Principals []string
	// OnlyUsers and OnlyRoles say who has an identity-based policy.
	OnlyUsers, OnlyRoles bool
}

func (scope *Scope) isStream() bool { return strings.Count(scope.Resource, "/") > 1 }

// Finding is a statement that can never match.
type Finding struct {
	// Statement is the Sid, or else the position, counted from 1.
	Statement, Reason string
}

// Lint returns the statements that no request can match. It is conservative: a statement that it
// does not return may still be unreachable.
func (d *Document) Lint(scope Scope) []Finding {
	var findings []Finding
	for i := range d.statements {
		s := &d.statements[i]
		if reason := s.lint(d.kind, &scope); reason != "" {
			findings = append(findings, Finding{s.name, reason})
		}
	}
	return findings
}

func (s *statement) lint(k kind, scope *Scope) string {
	if (s.ignored || s.usesServiceKeys) && s.allow { // AWS's managed policies have such statements. A Deny may have a misspelt service.
		return ""
	}
	if s.principals != nil && !slices.ContainsFunc(s.principals, func(name string) bool { return scope.lintPrincipal(k, name) == "" }) {
		return scope.lintPrincipal(k, s.principals[0])
	}
	reason := "none of its actions exists for this type of policy"
	var sources []string // of condition keys: services, and kinds of tag keys
	for _, g := range actionGroups {
		if k == ofRole && g.service != "sts" || k == ofResource && g.service != "dynamodb" ||
			!slices.ContainsFunc(g.actions, func(a string) bool { return s.covers(g.service + ":" + a) }) {
			continue
		}
		reason = "none of its resources is one that its actions apply to in account " + scope.Account
		if scope.Resource != "" {
			reason = "its actions and resources do not apply to " + scope.Resource
		}
		if slices.ContainsFunc(scope.templates(g), s.resources.mayMatch) {
			sources = append(append(sources, g.service), s.tagKinds(g)...)
		}
	}
	if len(sources) == 0 {
		return reason
	}
	if !s.resources.not && !slices.ContainsFunc(s.resources.list, func(p pattern) bool { return scope.resolves(p, sources) }) {
		return "each of its resources uses a variable that has no value in its requests"
	}
	for i := range s.conditions {
		if reason := s.conditions[i].lint(scope, sources, s.allow); reason != "" {
			return reason
		}
	}
	return ""
}

func (scope *Scope) lintPrincipal(k kind, name string) string {
	principal := name
	if _, session, ok := strings.Cut(name, ":assumed-role/"); ok {
		role, _, named := strings.Cut(session, "/")
		if !named {
			return fmt.Sprintf("principal %s has no session name", name)
		}
		principal = arn.IAM(scope.Account, "role/"+role)
	}
	switch {
	case name == "*":
	case isService(name):
		return fmt.Sprintf("principal %s is an AWS service", strings.TrimPrefix(name, servicePrefix))
	case accountOf(name) != scope.Account && scope.Exists != nil && scope.Exists(accountOf(name)):
	case accountOf(name) != scope.Account:
		return fmt.Sprintf("principal %s is not in account %s", name, scope.Account)
	case k == ofResource && isProvider(name):
		return fmt.Sprintf("principal %s is an OIDC provider, which only matches in a trust policy", name)
	case scope.Principals != nil && !isAccount(name) && !slices.Contains(scope.Principals, principal):
		return fmt.Sprintf("principal %s does not exist", name)
	}
	return ""
}

// provides reports whether one of the sources can supply a value for a condition key.
func (scope *Scope) provides(key string, sources []string) bool {
	if provider, ok := claimProvider(key); ok {
		return !scope.OnlyUsers && (scope.Principals == nil || slices.ContainsFunc(scope.Principals, func(arn string) bool {
			return strings.HasSuffix(strings.ToLower(arn), ":oidc-provider/"+provider)
		}))
	}
	if kind := tagKind(key); kind != "" {
		return slices.Contains(sources, kind)
	}
	if absentKeys[key] || absentIAMKeys[key] || absentServiceKeys.has(key) {
		return false
	}
	if calledViaKeys[key] {
		return slices.ContainsFunc(sources, isForwarded)
	}
	if sessionKeys[key] {
		return !scope.OnlyUsers
	}
	if strings.HasPrefix(key, IAMResourceTagPrefix) && slices.Contains(sources, "sts") {
		return true
	}
	if key == "aws:username" {
		return !scope.OnlyRoles
	}
	service, _, _ := strings.Cut(key, ":")
	return service == "aws" || slices.Contains(sources, service)
}

func (scope *Scope) resolves(p pattern, sources []string) bool {
	return !slices.ContainsFunc(p, func(x piece) bool {
		return x.variable != nil && x.variable.fallback == nil && !scope.provides(x.variable.key, sources)
	})
}

// domain returns all values that a condition key can have, or nil if they cannot be listed.
func (scope *Scope) domain(key string, sources []string) []string {
	if key == viaService && slices.ContainsFunc(sources, isForwarded) {
		return []string{"true", "false"}
	}
	switch key {
	case "aws:principaltype":
		return []string{"User", "AssumedRole"}
	case "aws:principalisawsservice", viaService, mfaPresent, "aws:ismcpserviceaction", "aws:viaawsmcpservice":
		return []string{"false"}
	case "aws:principalaccount":
		return []string{scope.Account}
	case "aws:principalarn":
		return scope.Principals
	case "aws:securetransport", "dynamodb:fulltablescan":
		return []string{"true", "false"}
	case "dynamodb:select":
		return []string{"ALL_ATTRIBUTES", "ALL_PROJECTED_ATTRIBUTES", "SPECIFIC_ATTRIBUTES", "COUNT"}
	case "dynamodb:returnvalues":
		return []string{"NONE", "ALL_OLD", "UPDATED_OLD", "ALL_NEW", "UPDATED_NEW"}
	case "dynamodb:returnconsumedcapacity":
		return []string{"NONE", "TOTAL", "INDEXES"}
	}
	return nil
}

func (c *condition) lint(scope *Scope, sources []string, allow bool) string {
	mayHold := func(values ...string) bool {
		ok, err := c.holds(&Request{Values: func(key string) ([]string, error) {
			if key != c.key {
				return nil, errors.New("the result depends on a variable")
			}
			return values, nil
		}}, allow)
		return ok || err != nil
	}
	switch domain := scope.domain(c.key, sources); {
	case !impliedKeys[c.key] && mayHold():
	case !scope.provides(c.key, sources):
		return fmt.Sprintf("condition key %s has no value in its requests", c.key)
	case domain != nil && !slices.ContainsFunc(domain, func(v string) bool { return mayHold(v) }):
		return fmt.Sprintf("no possible value of %s satisfies its condition", c.key)
	}
	return ""
}
