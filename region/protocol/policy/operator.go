package policy

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/storage/item"
)

// test reports whether a request's value matches a policy's value.
type test func(value string) bool

// expectation builds the test for a policy's value. It reports false if a variable in it has no value.
type expectation func(r *Request) (test, bool, error)

// reader parses a value in a policy's condition.
type reader func(text string, variables bool) (expectation, error)

// readers holds the parser of each operator that is not negated.
var readers = map[string]reader{
	"StringEquals":           texts(false, glob.match),
	"StringEqualsIgnoreCase": texts(false, matchAnyCase),
	"StringLike":             texts(true, glob.match),
	"ArnEquals":              texts(true, glob.matchARN),
	"ArnLike":                texts(true, glob.matchARN),

	"NumericEquals":            ordered(item.ParseNumber, item.Number.Cmp, func(c int) bool { return c == 0 }),
	"NumericLessThan":          ordered(item.ParseNumber, item.Number.Cmp, func(c int) bool { return c < 0 }),
	"NumericLessThanEquals":    ordered(item.ParseNumber, item.Number.Cmp, func(c int) bool { return c <= 0 }),
	"NumericGreaterThan":       ordered(item.ParseNumber, item.Number.Cmp, func(c int) bool { return c > 0 }),
	"NumericGreaterThanEquals": ordered(item.ParseNumber, item.Number.Cmp, func(c int) bool { return c >= 0 }),

	"DateEquals":            ordered(readTime, time.Time.Compare, func(c int) bool { return c == 0 }),
	"DateLessThan":          ordered(readTime, time.Time.Compare, func(c int) bool { return c < 0 }),
	"DateLessThanEquals":    ordered(readTime, time.Time.Compare, func(c int) bool { return c <= 0 }),
	"DateGreaterThan":       ordered(readTime, time.Time.Compare, func(c int) bool { return c > 0 }),
	"DateGreaterThanEquals": ordered(readTime, time.Time.Compare, func(c int) bool { return c >= 0 }),

	"Bool":      readTruth,
	"IpAddress": readNetwork,
}

// counterparts maps each negated operator to its positive form.
var counterparts = map[string]string{
	"StringNotEquals":           "StringEquals",
	"StringNotEqualsIgnoreCase": "StringEqualsIgnoreCase",
	"StringNotLike":             "StringLike",
	"ArnNotEquals":              "ArnEquals",
	"ArnNotLike":                "ArnLike",
	"NumericNotEquals":          "NumericEquals",
	"DateNotEquals":             "DateEquals",
	"NotIpAddress":              "IpAddress",
}

// texts returns a reader of strings. If wild is set, they may contain wildcards.
func texts(wild bool, match func(glob, string) bool) reader {
	return func(text string, variables bool) (expectation, error) {
		p, err := readPattern(text, wild, variables)
		return func(r *Request) (test, bool, error) {
			g, ok, err := p.resolve(r)
			return func(value string) bool { return match(g, value) }, ok, err
		}, err
	}
}

func matchAnyCase(g glob, value string) bool { return strings.EqualFold(string(g), value) }

// ordered returns a reader of values that are compared by order. A request's value that does not parse never
// matches.
func ordered[T any](parse func(string) (T, error), compare func(a, b T) int, good func(int) bool) reader {
	return func(text string, _ bool) (expectation, error) {
		wanted, err := parse(text)
		if err != nil {
			return nil, err
		}
		return always(func(value string) bool {
			v, err := parse(value)
			return err == nil && good(compare(v, wanted))
		}), nil
	}
}

func always(t test) expectation {
	return func(*Request) (test, bool, error) { return t, true, nil }
}

func readTruth(text string, _ bool) (expectation, error) {
	if text != "true" && text != "false" {
		return nil, fmt.Errorf("%q is neither true nor false", text)
	}
	return always(func(value string) bool { return value == text }), nil
}

// readTime parses a time in ISO 8601 format, or in seconds since the Unix epoch.
func readTime(text string) (time.Time, error) {
	if seconds, err := strconv.ParseInt(text, 10, 64); err == nil && len(text) > len("2026") {
		return time.Unix(seconds, 0), nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", time.DateOnly, "2006-01", "2006"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a timestamp such as 2026-12-31T23:59:59Z", text)
}

// readNetwork reads an address or a network: 10.0.0.0/8.
func readNetwork(text string, _ bool) (expectation, error) {
	if !strings.Contains(text, "/") {
		a, err := netip.ParseAddr(text)
		if err != nil {
			return nil, fmt.Errorf("%q is not an IP address", text)
		}
		text = netip.PrefixFrom(a, a.BitLen()).String()
	}
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return nil, fmt.Errorf("%q is not a CIDR block such as 10.0.0.0/8", text)
	}
	return always(func(value string) bool {
		a, err := netip.ParseAddr(value)
		return err == nil && network.Contains(a.Unmap())
	}), nil
}
