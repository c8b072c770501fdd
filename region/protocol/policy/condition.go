package policy

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// condition is a statement's test of one condition key.
type condition struct {
	key string
	// foreign marks a key of a service that is not served. AWS omits it from the requests of all other services.
	foreign bool
	operator
	// values holds the policy's values. One of them must match, or none if the operator is negated.
	values []expectation
	// absent is the operand of a Null condition.
	absent bool
}

// operator is an operator as it is written: ForAnyValue:StringNotEqualsIfExists.
type operator struct {
	null, negated, ifExists bool
	quantifier              string
	read                    reader
	// ordering is set if the operator tests for less or greater.
	ofARNs, ordering, numeric bool
}

const (
	allValues = "ForAllValues"
	anyValue  = "ForAnyValue"
)

// keys lists the supported condition keys, in lower case. Those that end in a slash are followed by a tag key.
var keys = []string{
	"application-autoscaling:scalable-dimension", "application-autoscaling:service-namespace",
	"aws:currenttime", "aws:epochtime", "aws:principalaccount", "aws:principalarn", "aws:principaltag/",
	"aws:requestedregion", "aws:securetransport", "aws:sourceip", "aws:username",
	ResourceTagPrefix, RequestTagPrefix, TagKeys,
	"dynamodb:attributes", "dynamodb:enclosingoperation", "dynamodb:fulltablescan", "dynamodb:leadingkeys",
	"dynamodb:returnconsumedcapacity", "dynamodb:returnvalues", "dynamodb:select",
	"lambda:functionarn", "s3:prefix", "sts:externalid", "sts:rolesessionname",
}

// positionalKeys name the attributes of a partition key, of which an index can have four.
var positionalKeys = []string{
	"dynamodb:firstpartitionkeyvalues", "dynamodb:secondpartitionkeyvalues", "dynamodb:thirdpartitionkeyvalues", "dynamodb:fourthpartitionkeyvalues",
}

// PartitionKeyPosition returns the attribute of the partition key, counted from 0, that a condition
// key in lower case refers to.
func PartitionKeyPosition(key string) (int, bool) {
	i := slices.Index(positionalKeys, key)
	return max(i, 0), i >= 0 || key == "dynamodb:leadingkeys"
}

// readKey validates a condition key and returns it in lower case, the form in which it is looked up in requests.
func readKey(name string) (string, error) {
	key := strings.ToLower(name)
	known := func(k string) bool {
		return k == key && k[len(k)-1] != '/' || k[len(k)-1] == '/' && strings.HasPrefix(key, k) && len(key) > len(k)
	}
	if !slices.ContainsFunc(keys, known) && !slices.Contains(positionalKeys, key) && !isOtherKey(key) && !isIAMKey(key) && !isClaim(key) {
		return "", unknownKeyError(name)
	}
	if tagKind(key) != "" {
		return lowerTagKey(name), nil
	}
	return key, nil
}

// isClaim reports whether a key is a claim of an identity provider. Such a key starts with the provider's URL,
// without the scheme.
var isClaim = regexp.MustCompile(`^[a-z0-9-]+(\.[a-z0-9-]+)+(:[0-9]+)?(/[^:]*)?:(sub|aud)$`).MatchString

func (s *statement) readConditions(texts map[string]map[string]list[scalar], variables bool) ([]condition, error) {
	var conditions []condition
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		op, err := readOperator(name)
		if err != nil {
			return nil, err
		}
		if op.ofARNs && op.negated == s.allow { // a match takes access away, as in resourceMatcher
			op.read = readers["StringLike"]
		}
		for _, key := range slices.Sorted(maps.Keys(texts[name])) {
			c, err := s.readCondition(op, key, texts[name][key], variables)
			if err != nil {
				return nil, fmt.Errorf("%s of %s: %w", name, key, err)
			}
			conditions = append(conditions, c)
		}
	}
	return conditions, nil
}

func (s *statement) readCondition(op operator, key string, values []scalar, variables bool) (condition, error) {
	c := condition{operator: op}
	var err error
	if c.key, c.foreign, err = s.readKey(key); err != nil {
		return c, err
	}
	if len(values) == 0 {
		return c, errors.New("a value is required")
	}
	if op.null {
		if len(values) > 1 || values[0] != "true" && values[0] != "false" {
			return c, errors.New("a Null condition must be true or false")
		}
		c.absent = values[0] == "true"
		return c, nil
	}
	for _, v := range values {
		e, err := op.read(string(v), variables)
		if err != nil {
			return c, err
		}
		c.values = append(c.values, e)
	}
	return c, nil
}

func readOperator(name string) (operator, error) {
	var op operator
	rest := name
	if quantifier, behind, ok := strings.Cut(name, ":"); ok {
		op.quantifier, rest = quantifier, behind
	}
	rest, op.ifExists = strings.CutSuffix(rest, "IfExists")
	op.null = rest == "Null" && !op.ifExists && op.quantifier == ""
	if positive, ok := counterparts[rest]; ok {
		op.negated, rest = true, positive
	}
	op.read, op.ofARNs, op.ordering = readers[rest], strings.HasPrefix(rest, "Arn"), strings.Contains(rest, "Than")
	op.numeric = strings.HasPrefix(rest, "Numeric")
	if op.read == nil && !op.null || !slices.Contains([]string{"", allValues, anyValue}, op.quantifier) {
		return op, fmt.Errorf("the condition operator %q is not known", name)
	}
	return op, nil
}

// holds reports whether r satisfies c.
func (c *condition) holds(r *Request, allow bool) (bool, error) {
	if r.AllItems && selectsItemData(c.key) {
		return !allow, nil
	}
	if c.foreign {
		return c.holdsFor(nil, r, allow)
	}
	alternatives := r.alternatives(c.key)
	if alternatives == nil {
		values, err := r.values(c.key)
		if err != nil {
			return false, err
		}
		return c.holdsFor(values, r, allow)
	}
	if c.key == tokenIssueTime && !c.ordering && !c.null {
		return false, ErrUnknownValue // the bounds say nothing about a time between them
	}
	for _, values := range alternatives {
		if ok, err := c.holdsFor(values, r, allow); err != nil || ok != allow {
			return ok, err
		}
	}
	return allow, nil
}

// holdsFor reports whether r satisfies c if its key has these values.
func (c *condition) holdsFor(values []string, r *Request, allow bool) (bool, error) {
	if c.null {
		return (len(values) == 0) == c.absent, nil
	}
	if len(values) == 0 {
		return c.ifExists || c.quantifier == allValues || c.negated && c.quantifier == "", nil
	}
	tests, complete, err := c.tests(r)
	if err != nil {
		return false, err
	}
	if c.negated && !complete && allow {
		return false, nil // the excluded values are unknown
	}
	good := func(value string) bool {
		if c.numeric && !allow && (c.key == tokenIssueTime || c.key == "aws:currenttime") {
			value = epochSeconds(value) // AWS does not document this case, so the Deny gets its strongest meaning
		}
		return slices.ContainsFunc(tests, func(t test) bool { return t(value) }) != c.negated
	}
	// Without a quantifier there should be only one value. If there are several, fail closed: an Allow needs all to
	// match, and a Deny only one.
	if c.quantifier == anyValue || c.quantifier == "" && !allow {
		return slices.ContainsFunc(values, good), nil
	}
	return !slices.ContainsFunc(values, func(v string) bool { return !good(v) }), nil
}

// tests returns the tests for c's values. complete is false if a policy variable has no value.
func (c *condition) tests(r *Request) (tests []test, complete bool, err error) {
	complete = true
	for _, expect := range c.values {
		t, ok, err := expect(r)
		if err != nil {
			return nil, false, err
		}
		if ok {
			tests = append(tests, t)
		}
		complete = complete && ok
	}
	return tests, complete, nil
}

// usesKey reports whether the statement has a certain kind of condition key or variable. It examines the text,
// because a compiled condition does not expose its variables.
func (t *statementText) usesKey(isKind func(key string) bool) bool {
	hasVariable := func(text string) bool {
		p, err := readPattern(text, false, true)
		return err == nil && slices.ContainsFunc(p, func(x piece) bool { return x.variable != nil && isKind(x.variable.key) })
	}
	for _, byKey := range t.Condition {
		for key, values := range byKey {
			if isKind(strings.ToLower(key)) || slices.ContainsFunc(values, func(v scalar) bool { return hasVariable(string(v)) }) {
				return true
			}
		}
	}
	return slices.ContainsFunc(slices.Concat(t.Resource, t.NotResource), hasVariable)
}
