package policy

import (
	"errors"
	"strings"
)

// ParseSession reads a session policy. It grants nothing: Decide denies whatever it does not
// allow, so it restricts a principal wherever that principal's Policies are evaluated.
func ParseSession(text []byte) (*Document, error) {
	d, err := Parse(text)
	if err != nil {
		return nil, err
	}
	if len(d.statements) == 0 {
		return nil, errors.New("a policy needs a Statement")
	}
	return &Document{session: d}, nil
}

// ExplainDenial returns the end of the AccessDenied message for a request that the caller's own
// policies deny.
func ExplainDenial(r *Request) string {
	for _, d := range r.Caller.Policies {
		if d.session == nil {
			continue
		}
		switch decision, err := Decide([]*Document{d.session}, r); {
		case err != nil, decision == Denied:
			return " with an explicit deny in a session policy"
		case decision == Unmentioned && !r.DenyOnly:
			return " because no session policy allows the " + r.Action + " action"
		}
	}
	return " with an explicit deny in an identity-based policy"
}

// claimProvider returns the provider in a valid condition key, if that key is a claim.
func claimProvider(key string) (string, bool) {
	provider, ok := strings.CutSuffix(key, ":sub")
	if !ok {
		provider, ok = strings.CutSuffix(key, ":aud")
	}
	return provider, ok && !strings.HasPrefix(key, "aws:")
}

// values returns the values of a condition key. Claims come from the caller.
func (r *Request) values(key string) ([]string, error) {
	if isOtherKey(key) {
		return r.otherValues(key)
	}
	if r.Caller != nil && isServiceKey(key) {
		return r.serviceValues(key)
	}
	provider, ok := claimProvider(key)
	switch p := r.Caller; {
	case !ok || p == nil:
	case p.UnknownClaims:
		return nil, ErrUnknownValue
	case p.Chained || !strings.EqualFold(provider, p.Provider):
	case strings.HasSuffix(key, ":sub"):
		return []string{p.Subject}, nil
	default:
		return []string{p.Audience}, nil
	}
	return r.Values(key)
}

// failClosed resolves a test of an unknown value against the caller.
func (s *statement) failClosed(matches bool, err error) (bool, error) {
	if errors.Is(err, ErrUnknownValue) {
		return !s.allow, nil
	}
	return matches, err
}

// MayAllow reports whether an Allow statement covers the action, for any principal and resource.
func (d *Document) MayAllow(action string) bool {
	for i := range d.statements {
		if s := &d.statements[i]; s.allow && s.covers(strings.ToLower(action)) {
			return true
		}
	}
	return false
}

// covers reports whether s is about an action, given in lower case.
func (s *statement) covers(action string) bool {
	ok, err := s.actions.has(action, glob.match, nil, s.allow) // actions have no variables
	return ok && err == nil
}
