package validate

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// Home is the region and the account that ARNs name. The zero Home takes any.
type Home struct {
	Region, Account string
	// Aliases are other IDs of the account, separated by spaces so that Home stays comparable.
	Aliases string
}

// Table is the name in a TableName, of which DynamoDB takes ARNs too. name is
// how errors call the member; a table's name has at least 3 letters.
func (h Home) Table(t awsjson.Text, name string) (string, error) {
	if err := h.Check(t.Value); err != nil {
		return "", err
	}
	t.Value = TableName(t.Value)
	return t.Value, checkName(t, name)
}

// Check refuses an ARN that is not of a table of this region and account. What
// is no ARN passes.
func (h Home) Check(s string) error {
	if !arn.Is(s) {
		return nil
	}
	parsed, ok := arn.Parse(s)
	kind, table, _ := strings.Cut(parsed.Resource, "/")
	switch {
	case !ok:
		return badARN("Valid ARN format is arn:aws:dynamodb:<region>:<account>:table/<name>, not '%s'", s)
	case !strings.HasPrefix(parsed.Partition, "aws"):
		return badARN("Invalid AWS partition in '%s'", s)
	case parsed.Service != "dynamodb":
		return badARN("Invalid AWS service in '%s'", s)
	case h.Region != "" && parsed.Region != h.Region:
		return badARN("Invalid AWS region in '%s'", s)
	case kind != "table" || strings.Contains(table, "/"):
		return badARN("Invalid resource type in '%s'", s)
	case !h.Owns(parsed):
		return AccessDenied()
	}
	return nil
}

// Owns reports whether an ARN names something of this account. What belongs to no
// account, as buckets do, belongs to another.
func (h Home) Owns(a arn.ARN) bool {
	return a.Account != "" && (h.Account == "" || h.Account == a.Account || slices.Contains(strings.Fields(h.Aliases), a.Account))
}

// AccessDenied refuses what belongs to another account.
func AccessDenied() error { return awsjson.NewException("AccessDeniedException", "Access is denied") }

func badARN(format, arn string) error {
	return awsjson.Validationf("1 validation error detected: %s", fmt.Sprintf(format, arn))
}

// checkName checks the name of a table of an operation on tables. These count what
// Java's strings are made of, and tell the length first.
func checkName(t awsjson.Text, member string) error {
	var c Set
	units := len(utf16.Encode([]rune(t.Value)))
	c.Require(units >= MinName, member, Quoted(t.Value), atLeast(MinName))
	c.Require(units <= MaxName, member, Quoted(t.Value), atMost(MaxName))
	c.pattern(t, member)
	return c.Err()
}
