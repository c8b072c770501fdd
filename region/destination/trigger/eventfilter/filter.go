// Package eventfilter implements Lambda's filter criteria: EventBridge patterns that select the
// stream records that a function receives.
//
// Compilation does not expand $or, and matching does not backtrack, so the cost of a match is at
// most the size of the patterns times the size of the record.
package eventfilter

import (
	"encoding/json"
	"fmt"
	"slices"
)

const (
	// MaxPatterns is the most that AWS grants to one event source mapping.
	MaxPatterns = 10
	// MaxPatternLength is in characters.
	MaxPatternLength = 4096
)

// Filter matches the records that match any of its patterns. It is safe for concurrent use.
type Filter struct {
	patterns []*pattern
}

// Compile returns nil, which matches everything, if there are no patterns.
func Compile(patterns []string) (*Filter, error) {
	if len(patterns) == 0 {
		return nil, nil
	}
	if len(patterns) > MaxPatterns {
		return nil, fmt.Errorf("%d filters exceed the limit of %d", len(patterns), MaxPatterns)
	}
	f := &Filter{}
	for i, text := range patterns {
		p, err := parse(text)
		if err != nil {
			return nil, fmt.Errorf("filter %d: %w", i+1, err)
		}
		f.patterns = append(f.patterns, p)
	}
	return f, nil
}

// Match reports whether a record, in the JSON that the function would receive, passes the filter.
func (f *Filter) Match(recordJSON []byte) bool {
	if f == nil {
		return true
	}
	var record map[string]*value
	if json.Unmarshal(recordJSON, &record) != nil {
		return false
	}
	nestDotted(record)
	return slices.ContainsFunc(f.patterns, func(p *pattern) bool { return p.matchObject(record) })
}

// pattern matches an object if all of its fields match, and one pattern of each $or.
type pattern struct {
	fields       []field
	alternatives [][]*pattern
}

// field has either a nested pattern or rules, of which one must match.
type field struct {
	name   string
	nested *pattern
	rules  []rule
	// absent says that the field matches where there is no leaf value: {"exists": false}.
	absent bool
}

// rule tests a leaf value: nil, a bool, a float64 or a string.
type rule func(leaf any) bool

func (p *pattern) matchObject(object map[string]*value) bool {
	for i := range p.fields {
		if f := &p.fields[i]; !f.match(object) {
			return false
		}
	}
	for _, or := range p.alternatives {
		if !slices.ContainsFunc(or, func(a *pattern) bool { return a.matchObject(object) }) {
			return false
		}
	}
	return true
}

func (f *field) match(parent map[string]*value) bool {
	member, present := parent[f.name]
	found := false
	matched := present && anyElement(member, func(element any) bool {
		object, isObject := element.(map[string]*value)
		if isObject != (f.nested != nil) {
			return false
		}
		found = true
		if isObject {
			return f.nested.matchObject(object)
		}
		return slices.ContainsFunc(f.rules, func(r rule) bool { return r(element) })
	})
	switch {
	case found:
		return matched
	case f.nested != nil:
		return f.nested.matchObject(nil)
	}
	return f.absent
}

// anyElement tests the elements of an array, at any depth, or else the value itself.
func anyElement(v *value, test func(any) bool) bool {
	decoded := v.decode()
	array, ok := decoded.([]*value)
	if !ok {
		return test(decoded)
	}
	for _, element := range array {
		if anyElement(element, test) {
			return true
		}
	}
	return false
}
