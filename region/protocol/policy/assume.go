package policy

import "slices"

// MayAssume reports whether the Allow statements could let a caller assume a role. It disregards conditions and Deny
// statements, and takes a role for any of its sessions.
func MayAssume(caller *Principal, role string, trust *Document) bool {
	const action = "sts:assumerole"
	r := &Request{Resource: role, Caller: caller}
	isSession := func(text string) bool {
		n, _ := parseName(text)
		return caller.Role != "" && n.Session != ""
	}
	hasVariable := func(p pattern) bool { return slices.ContainsFunc(p, func(x piece) bool { return x.variable != nil }) }
	allows := func(d *Document) bool {
		return slices.ContainsFunc(d.statements, func(s statement) bool {
			if !s.allow || !s.covers(action) || !s.appliesTo(caller, r.Delegated) && !slices.ContainsFunc(s.principals, isSession) {
				return false
			}
			if slices.ContainsFunc(s.resources.list, hasVariable) {
				return true
			}
			matches, _ := s.resources.has(role, s.resourceMatcher(r), r, true) // only a variable can fail
			return matches
		})
	}
	r.Delegated = slices.ContainsFunc(caller.Policies, allows)
	return allows(trust)
}
