package eventfilter

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode/utf8"
)

// operatorOf returns the only member of an object.
func operatorOf(object map[string]any) (name string, operand any, err error) {
	if len(object) != 1 {
		return "", nil, errors.New("expected an object with exactly one operator")
	}
	for name, operand = range object {
	}
	return name, operand, nil
}

func compileOperator(object map[string]any) (rule, error) {
	name, operand, err := operatorOf(object)
	if err != nil {
		return nil, err
	}
	switch name {
	case "exists":
		if operand != true {
			return nil, errors.New("exists takes true or false")
		}
		return func(any) bool { return true }, nil
	case "cidr":
		return compileCIDR(operand)
	case "numeric":
		return compileNumeric(operand)
	case "anything-but":
		return compileAnythingBut(operand)
	}
	return compileString(name, operand)
}

func compileString(name string, operand any) (rule, error) {
	test, equal := wholeString, func(a, b string) bool { return a == b }
	switch name {
	case "equals-ignore-case":
		equal = strings.EqualFold
	case "wildcard":
		return compileWildcard(operand)
	case "prefix":
		test = firstRunes
	case "suffix":
		test = lastRunes
	default:
		return nil, fmt.Errorf("unsupported operator %q: use prefix, suffix, equals-ignore-case, wildcard, anything-but, numeric, cidr or exists", name)
	}
	if object, ok := operand.(map[string]any); ok && len(object) == 1 && name != "equals-ignore-case" {
		operand, equal = object["equals-ignore-case"], strings.EqualFold
	}
	want, ok := operand.(string)
	if !ok {
		return nil, fmt.Errorf("%s takes a string", name)
	}
	length := utf8.RuneCountInString(want)
	return func(leaf any) bool {
		s, ok := leaf.(string)
		return ok && equal(test(s, length), want)
	}, nil
}

// compileWildcard takes the first occurrence of each part between two stars, which needs no backtracking.
func compileWildcard(operand any) (rule, error) {
	text, ok := operand.(string)
	if !ok {
		return nil, errors.New("wildcard takes a string")
	}
	parts, err := splitWildcard(text)
	if err != nil {
		return nil, err
	}
	last := len(parts) - 1
	return func(leaf any) bool {
		s, ok := leaf.(string)
		if !ok || last == 0 {
			return leaf == parts[0]
		}
		s, ok = strings.CutPrefix(s, parts[0])
		for i := 1; i < last && ok; i++ {
			_, s, ok = strings.Cut(s, parts[i])
		}
		return ok && strings.HasSuffix(s, parts[last])
	}, nil
}

// splitWildcard returns the unescaped text around the stars.
func splitWildcard(text string) (parts []string, _ error) {
	var part []byte
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '*':
			if i > 0 && len(part) == 0 {
				return nil, errors.New("wildcard does not allow consecutive stars")
			}
			parts, part = append(parts, string(part)), nil
			continue
		case '\\':
			if i++; i == len(text) || text[i] != '*' && text[i] != '\\' {
				return nil, errors.New("wildcard allows a backslash only before a star or a backslash")
			}
		}
		part = append(part, text[i])
	}
	return append(parts, string(part)), nil
}

func compileCIDR(operand any) (rule, error) {
	text, _ := operand.(string)
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return nil, errors.New(`cidr takes an address range such as "10.0.0.0/24"`)
	}
	return func(leaf any) bool {
		s, _ := leaf.(string)
		address, err := netip.ParseAddr(s)
		return err == nil && network.Contains(address)
	}, nil
}

func wholeString(s string, _ int) string { return s }

// firstRunes counts runes because the cases of a letter may differ in bytes.
func firstRunes(s string, n int) string {
	for i := range s {
		if n--; n < 0 {
			return s[:i]
		}
	}
	return s
}

func lastRunes(s string, n int) string {
	start := len(s)
	for ; n > 0 && start > 0; n-- {
		_, size := utf8.DecodeLastRuneInString(s[:start])
		start -= size
	}
	return s[start:]
}

func compileAnythingBut(operand any) (rule, error) {
	var operator string
	if object, ok := operand.(map[string]any); ok {
		var err error
		if operator, operand, err = operatorOf(object); err != nil {
			return nil, err
		}
		if operator != "prefix" && operator != "suffix" && operator != "equals-ignore-case" && operator != "wildcard" {
			return nil, fmt.Errorf("unsupported operator %q in anything-but: use prefix, suffix, equals-ignore-case or wildcard", operator)
		}
	}
	values, ok := operand.([]any)
	if !ok {
		values = []any{operand}
	}
	if len(values) == 0 {
		return nil, errors.New("anything-but takes at least one value")
	}
	excluded := make([]rule, len(values))
	for i, value := range values {
		switch value.(type) {
		case string, float64:
		default:
			return nil, errors.New("anything-but takes strings or numbers")
		}
		excluded[i] = func(leaf any) bool { return leaf == value }
		if operator != "" {
			var err error
			if excluded[i], err = compileString(operator, value); err != nil {
				return nil, err
			}
		}
	}
	return func(leaf any) bool { return !slices.ContainsFunc(excluded, func(r rule) bool { return r(leaf) }) }, nil
}

// compileNumeric compares JSON numbers. As on AWS, the N of an attribute is a string and never matches.
func compileNumeric(operand any) (rule, error) {
	terms, _ := operand.([]any)
	invalid := errors.New(`numeric takes a comparison such as ["=", 5], or a range such as [">", 0, "<=", 5]`)
	if len(terms) != 2 && len(terms) != 4 {
		return nil, invalid
	}
	first, low, ok := comparison(terms[0], terms[1])
	second := first
	if ok && len(terms) == 4 {
		var high float64
		second, high, ok = comparison(terms[2], terms[3])
		ok = ok && low < high && (terms[0] == ">" || terms[0] == ">=") && (terms[2] == "<" || terms[2] == "<=")
	}
	if !ok {
		return nil, invalid
	}
	return func(leaf any) bool {
		n, ok := leaf.(float64)
		return ok && first(n) && second(n)
	}, nil
}

func comparison(operator, operand any) (test func(float64) bool, bound float64, ok bool) {
	bound, ok = operand.(float64)
	switch operator {
	case "=":
		test = func(n float64) bool { return n == bound }
	case "<":
		test = func(n float64) bool { return n < bound }
	case "<=":
		test = func(n float64) bool { return n <= bound }
	case ">":
		test = func(n float64) bool { return n > bound }
	case ">=":
		test = func(n float64) bool { return n >= bound }
	}
	return test, bound, ok && test != nil
}
