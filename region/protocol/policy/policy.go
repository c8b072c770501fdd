// Package policy implements the IAM policy language: it parses policies and evaluates them for a request.
//
// An unknown operator or condition key is an error that names it, because ignoring a condition would either widen
// access or deny legitimate callers. So is an unknown DynamoDB action, except in the Action of an Allow. A key of
// a service that is not served is accepted if its statement names an action of that service, or no served action.
//
// The package knows nothing of HTTP or tables. Callers
// describe an operation as Requests, and supply condition keys through functions that are called only if a policy
// refers to them. Lint finds statements that are valid but can never match.
package policy

import (
	"errors"
	"strings"
)

// Request is one action on one resource, to be authorized.
type Request struct {
	// Action is the IAM action, such as "dynamodb:GetItem".
	Action string
	// Resource is the ARN of the resource.
	Resource string
	// Prefix extends the request to every ARN that starts with Resource.
	Prefix bool
	// Caller makes the request. Principal elements and web identity claims are matched against it.
	Caller *Principal
	// Delegated makes an account principal match every caller in the account in Allow statements too, and not only
	// in Deny statements. Set it only if the caller's own policies allow the request.
	Delegated bool
	// Foreign says that the resource belongs to another account than the caller's. Both accounts then have to allow it.
	Foreign bool
	// DenyOnly marks a request that needs no Allow, so a session policy need not allow it either.
	DenyOnly bool
	// OnlyTagStatements disregards the statements that refer to no resource or request tag.
	OnlyTagStatements bool
	// AllItems marks a request that covers every item and attribute of a table. A Deny applies to
	// it whichever keys or attributes the Deny names, and an Allow that names any does not.
	AllItems bool
	// Values returns the values of a condition key, given in lower case, or none if the request lacks it. An error
	// other than ErrUnknownValue ends Decide.
	Values func(key string) ([]string, error)
}

// ErrUnknownValue means that a condition key may have a value, but that it cannot be determined. A
// test of it matches in a Deny and fails in an Allow.
var ErrUnknownValue = errors.New("policy: the value of a condition key is unknown")

// Decision is the result of evaluating policies for a request.
type Decision uint8

const (
	// Unmentioned means that no statement allows the request: an implicit deny.
	Unmentioned Decision = iota
	// Allowed means that a statement allows the request and none denies it.
	Allowed
	// Denied means that a statement denies the request, or that a session policy does not allow it.
	Denied
)

// Decide evaluates documents together for r. On an error, the caller must deny the request.
func Decide(documents []*Document, r *Request) (Decision, error) {
	decision := Unmentioned
	for _, d := range documents {
		if d.session != nil {
			if limit, err := Decide([]*Document{d.session}, r); limit == Denied || limit == Unmentioned && !r.DenyOnly {
				return Denied, err
			}
		}
		for i := range d.statements {
			s := &d.statements[i]
			if s.allow && decision == Allowed {
				continue // only a denial makes a difference
			}
			if r.OnlyTagStatements && !s.usesTags {
				continue
			}
			applies, err := s.applies(r)
			switch {
			case err != nil:
				return Denied, err
			case !applies:
			case !s.allow:
				return Denied, nil
			default:
				decision = Allowed
			}
		}
	}
	return decision, nil
}

// applies reports whether s matches r.
func (s *statement) applies(r *Request) (bool, error) {
	if r.Foreign && !s.appliesToForeign(r.Caller) || !r.Foreign && !s.appliesTo(r.Caller, !s.allow || r.Delegated) {
		return false, nil
	}
	for _, part := range []struct {
		patterns
		value string
		match func(glob, string) bool
	}{{s.actions, strings.ToLower(r.Action), glob.match}, {s.resources, r.Resource, s.resourceMatcher(r)}} {
		if ok, err := s.failClosed(part.has(part.value, part.match, r, s.allow)); err != nil || !ok {
			return false, err
		}
	}
	for i := range s.conditions {
		if ok, err := s.failClosed(s.conditions[i].holds(r, s.allow)); err != nil || !ok {
			return false, err
		}
	}
	return true, nil
}

// patterns is a statement element or its negated form, such as Action or NotAction.
type patterns struct {
	not  bool
	list []pattern
}

// has reports whether p matches a value. If a variable has no value, it is unknown what NotResource excludes, so it
// then allows nothing.
func (p *patterns) has(value string, match func(glob, string) bool, r *Request, allow bool) (bool, error) {
	complete := true
	for _, pattern := range p.list {
		g, ok, err := pattern.resolve(r)
		if err != nil {
			return false, err
		}
		if ok && match(g, value) {
			return !p.not, nil
		}
		complete = complete && ok
	}
	return p.not && (complete || !allow), nil
}
