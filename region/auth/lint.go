package auth

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// finding is a statement in the credentials file that can never match.
type finding struct {
	// path locates the policy in the file: Roles.reports.Policies.0.
	path string
	policy.Finding
}

// WeakenedPolicies returns an error for each policy of the credentials file that another account's ID or a misspelt
// action makes weaker than it reads. Such a file is loaded, because an existing region may depend on it.
func (v *Verifier) WeakenedPolicies() []error { return slices.Clone(v.state.Load().weakened) }

// lint checks every policy of a valid file once, and adds the results to c.
func (f *usersText) lint(c *contents) {
	scope := policy.Scope{Account: f.account.ID}
	for _, key := range c.keys {
		scope.Principals = append(scope.Principals, key.Principal.ARN)
	}
	for _, role := range c.roles {
		scope.Principals = append(scope.Principals, role.ARN)
	}
	for _, p := range c.providers {
		scope.Principals = append(scope.Principals, p.arn())
	}
	documents := map[string]*policy.Document{}
	for name, d := range f.Policies {
		if d != nil {
			documents["Policies."+name] = d
		}
	}
	ofUsers, ofRoles := map[string]bool{}, map[string]bool{}
	attach := func(owner string, policies []userPolicy, attached map[string]bool) {
		for i, p := range policies {
			path := "Policies." + p.name
			if p.document != nil {
				path = fmt.Sprintf("%s.Policies.%d", owner, i)
				documents[path] = p.document
			}
			attached[path] = true
		}
	}
	for name, user := range f.Users {
		attach("Users."+name, user.Policies, ofUsers)
	}
	for name, role := range f.Roles {
		attach("Roles."+name, role.Policies, ofRoles)
		documents["Roles."+name+".AssumeRolePolicyDocument"] = &role.Trust.Document
	}
	for _, path := range slices.Sorted(maps.Keys(documents)) {
		scope.OnlyUsers, scope.OnlyRoles = ofUsers[path] && !ofRoles[path], ofRoles[path] && !ofUsers[path]
		for _, found := range documents[path].Lint(scope) {
			c.findings = append(c.findings, finding{path, found})
		}
		anyPrincipals := scope
		anyPrincipals.Principals = nil
		for _, found := range documents[path].Lint(anyPrincipals) {
			c.findingsWithStore = append(c.findingsWithStore, finding{path, found})
		}
		if err := cmp.Or(f.account.Check(documents[path]), documents[path].CheckSpelling()); err != nil {
			c.weakened = append(c.weakened, fmt.Errorf("%s: %w", path, err))
		}
	}
}
