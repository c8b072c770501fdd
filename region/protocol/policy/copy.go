package policy

import (
	"fmt"
	"slices"
	"strings"
)

// CheckCopy fails unless each statement of a resource policy applies to a table's copy, after its ARNs were
// rewritten, as it did to the original. The ARNs of both places must correspond.
func CheckCopy(original, rewritten string, from, to Place) error {
	before, err := ParseResource([]byte(original))
	if err != nil {
		return err
	}
	after, err := ParseResource([]byte(rewritten))
	if err != nil {
		return err
	}
	if len(before.statements) != len(after.statements) {
		return fmt.Errorf("the copy has %d statements instead of %d", len(after.statements), len(before.statements))
	}
	for i := range before.statements {
		if s := &before.statements[i]; s.reach(from) != after.statements[i].reach(to) {
			return fmt.Errorf("statement %s would not apply to %s in %s as it does to %s in %s", s.name, to.Table, to.Region, from.Table, from.Region)
		}
	}
	return nil
}

// CheckDenies fails if a Deny of a resource policy matches none of the ARNs of a place.
func CheckDenies(text string, at Place) error {
	d, err := ParseResource([]byte(text))
	if err != nil {
		return err
	}
	r := &Request{Values: func(string) ([]string, error) { return []string{at.Table}, nil }} // see reach
	for i := range d.statements {
		s := &d.statements[i]
		if !s.allow && !slices.ContainsFunc(at.ARNs, func(arn string) bool {
			ok, err := s.resources.has(arn, glob.match, r, s.allow)
			return ok && err == nil
		}) {
			return fmt.Errorf("statement %s would not apply to %s in %s", s.name, at.Table, at.Region)
		}
	}
	return nil
}

// DeniesWithout reports whether a resource policy has a Deny that covers one action, but not another. It disregards
// principals, resources and conditions.
func DeniesWithout(text, action, other string) bool {
	d, err := ParseResource([]byte(text))
	return err == nil && slices.ContainsFunc(d.statements, func(s statement) bool {
		return !s.allow && s.covers(strings.ToLower(action)) && !s.covers(strings.ToLower(other))
	})
}
