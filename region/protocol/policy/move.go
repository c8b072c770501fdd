package policy

import (
	"fmt"
	"path"
	"strings"
)

// Place is where a table and its resource policies are.
type Place struct {
	Region, Table string
	// ARNs are those of the table, its indexes and its stream.
	ARNs []string
}

// Move adapts a resource policy to a table that has moved to another region or has a new stream.
// The ARNs of both places must correspond. It fails if a statement would not apply as it did
// before, because a Deny that no longer matches would open the table.
func Move(text string, from, to Place) (string, error) {
	moved := strings.ReplaceAll(text, ":dynamodb:"+from.Region+":", ":dynamodb:"+to.Region+":")
	for i, arn := range from.ARNs {
		if _, label, ok := strings.Cut(arn, "/stream/"); ok {
			moved = strings.ReplaceAll(moved, "/stream/"+label, "/stream/"+path.Base(to.ARNs[i]))
		}
	}
	before, err := ParseResource([]byte(text))
	if err != nil {
		return "", err
	}
	after, err := ParseResource([]byte(moved))
	if err != nil {
		return "", err
	}
	for i := range before.statements {
		s := &before.statements[i]
		if s.reach(from) != after.statements[i].reach(to) {
			return "", fmt.Errorf("statement %s would not apply in %s as it did in %s", s.name, to.Region, from.Region)
		}
	}
	return moved, nil
}

// reach evaluates the parts of a statement that depend on a place.
func (s *statement) reach(p Place) string {
	const regionKey = "aws:requestedregion"
	r := &Request{Values: func(key string) ([]string, error) {
		if key == regionKey {
			return []string{p.Region}, nil
		}
		return []string{p.Table}, nil // the value with which a variable in an ARN is likely to match
	}}
	var outcomes []any
	for _, arn := range p.ARNs {
		ok, err := s.resources.has(arn, s.resourceMatcher(r), r, s.allow)
		outcomes = append(outcomes, ok, err == nil)
	}
	for i := range s.conditions {
		if c := &s.conditions[i]; c.key == regionKey {
			ok, err := c.holds(r, s.allow)
			outcomes = append(outcomes, ok, err == nil)
		}
	}
	return fmt.Sprint(outcomes)
}
