// Package validate checks the members of requests against DynamoDB's model of
// its API: required members, lengths, patterns, ranges, enumerations. DynamoDB
// does that before it looks at what a request means, and reports what it finds
// together.
package validate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Set collects the constraints that a request breaks. The zero Set is empty.
type Set struct{ broken []string }

// maxReported is how many broken constraints one error reports.
const maxReported = 10

// Require notes that a member breaks a rule, unless ok.
func (c *Set) Require(ok bool, member, value, rule string) {
	if ok || len(c.broken) == maxReported {
		return
	}
	c.broken = append(c.broken, fmt.Sprintf("Value %s at '%s' failed to satisfy constraint: %s", value, member, rule))
}

// RequireUnshown is Require for a value that the error does not repeat.
func (c *Set) RequireUnshown(ok bool, member, rule string) {
	if ok || len(c.broken) == maxReported {
		return
	}
	c.broken = append(c.broken, fmt.Sprintf("Value at '%s' failed to satisfy constraint: %s", member, rule))
}

// Quoted is a value as these errors print it.
func Quoted(s string) string { return "'" + s + "'" }

// Present requires a member that must not be null.
func (c *Set) Present(ok bool, member string) {
	c.Require(ok, member, "null", "Member must not be null")
}

// Enum requires one of a set of values, if there is one.
func (c *Set) Enum(t awsjson.Text, member string, set []string) {
	if t.Set && !slices.Contains(set, t.Value) {
		value := strings.TrimSuffix(t.Value, awsjson.NoMember)
		c.Require(false, member, Quoted(value), "Member must satisfy enum value set: ["+strings.Join(set, ", ")+"]")
	}
}

// EnumUnnamed is Enum in the newer words, which show neither the member nor its
// value. told is the set as they have it.
func (c *Set) EnumUnnamed(t awsjson.Text, set, told []string) {
	if t.Set && !slices.Contains(set, t.Value) {
		c.Note("Failed to satisfy constraint: Member must satisfy enum value set: [" + strings.Join(told, ", ") + "]")
	}
}

// Note notes a fault that has words of its own.
func (c *Set) Note(text string) {
	if len(c.broken) < maxReported {
		c.broken = append(c.broken, text)
	}
}

// AtLeast requires a number not to be below a bound, if there is one.
func (c *Set) AtLeast(n awsjson.Int, member string, bound int64) {
	if n.Set && n.Value < bound {
		c.Require(false, member, Quoted(strconv.FormatInt(n.Value, 10)),
			"Member must have value greater than or equal to "+strconv.FormatInt(bound, 10))
	}
}

// AtMost requires a number not to be above a bound, if there is one.
func (c *Set) AtMost(n awsjson.Int, member string, bound int64) {
	if n.Set && n.Value > bound {
		c.Require(false, member, Quoted(strconv.FormatInt(n.Value, 10)),
			"Member must have value less than or equal to "+strconv.FormatInt(bound, 10))
	}
}

// Length requires a text to have a number of letters within bounds, if there is
// one.
func (c *Set) Length(t awsjson.Text, member string, least, most int) {
	if !t.Set {
		return
	}
	n := utf8.RuneCountInString(t.Value)
	switch { // every request comes here, and few need a text
	case n < least:
		c.Require(false, member, Quoted(t.Value), atLeast(least))
	case n > most:
		c.Require(false, member, Quoted(t.Value), atMost(most))
	}
}

func atLeast(length int) string {
	return "Member must have length greater than or equal to " + strconv.Itoa(length)
}

func atMost(length int) string {
	return "Member must have length less than or equal to " + strconv.Itoa(length)
}

// Name requires a name of a table or an index, if there is one. Its letters are
// counted, not its bytes.
func (c *Set) Name(t awsjson.Text, member string) {
	if !t.Set {
		return
	}
	c.pattern(t, member)
	c.Length(t, member, MinName, MaxName)
}

func (c *Set) pattern(t awsjson.Text, member string) {
	if !IsName(t.Value) {
		c.Require(false, member, Quoted(t.Value), "Member must satisfy regular expression pattern: [a-zA-Z0-9_.-]+")
	}
}

// MinName and MaxName are how long the name of a table or an index may be.
const (
	MinName = 3
	MaxName = 255
)

// IsName reports whether s has the letters of a name, and at least one.
func IsName(s string) bool {
	for i := range len(s) {
		c := s[i]
		if !(c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '_' || c == '.' || c == '-') {
			return false
		}
	}
	return s != ""
}

// First is the error that reports the first fault without counting it.
func (c *Set) First() error { return awsjson.Validationf("%s", c.broken[0]) }

// Err is the error that reports what has been noted.
func (c *Set) Err() error {
	switch n := len(c.broken); n {
	case 0:
		return nil
	case 1:
		return awsjson.Validationf("1 validation error detected: %s", c.broken[0])
	default:
		return awsjson.Validationf("%d validation errors detected: %s", n, strings.Join(c.broken, "; "))
	}
}

// ItemTable requires the TableName of an operation on items, which may be an ARN. It
// has to be the name of a table, which is longer than the model asks for, counted in
// letters. Only the first fault is told.
func (c *Set) ItemTable(t awsjson.Text) {
	t.Value = TableName(t.Value)
	c.Present(t.Set, "tableName")
	if !t.Set {
		return
	}
	if n := utf8.RuneCountInString(t.Value); n < MinName || n > MaxName {
		c.Length(t, "tableName", MinName, MaxName)
		return
	}
	c.pattern(t, "tableName")
}

// OlderTable is ItemTable where DynamoDB answers in the older words, by which a
// name may have one letter.
func (c *Set) OlderTable(t awsjson.Text) {
	t.Value = TableName(t.Value)
	c.Present(t.Set, "tableName")
	if t.Value != "" {
		c.pattern(t, "tableName")
	}
	c.Length(t, "tableName", 1, MaxName)
}

// TableName is the name in a TableName that may be an ARN.
func TableName(s string) string {
	if arn.Is(s) {
		if _, name, ok := strings.Cut(s, ":table/"); ok {
			return name
		}
	}
	return s
}
