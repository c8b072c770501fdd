package validate

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Accounts knows those of a deployment.
type Accounts interface {
	// Owner reports whether an account exists. member is its ID, or empty for the management account.
	Owner(id string) (member string, exists bool)
	// HasMembers reports whether there is any other than the management account.
	HasMembers() bool
}

// Home is the region and the account that ARNs name. The zero Home takes any.
type Home struct {
	// Account is the ID of the management account.
	Region, Account string
	// Member, unless it is empty, is the account that names belong to instead.
	Member string
	// Accounts may be nil.
	Accounts Accounts
	// Aliases are other IDs of the account, separated by spaces so that Home stays comparable.
	Aliases string
}

// In returns the Home of an account. member is empty for the management account.
func (h Home) In(member string) Home {
	h.Member = member
	return h
}

// Qualify returns the catalog's name for one that a client of this account gives.
func (h Home) Qualify(name string) string { return schema.QualifiedName(h.Member, name) }

// Has reports whether a name of the catalog is one of this account.
func (h Home) Has(qualified string) bool {
	member, _ := schema.SplitName(qualified)
	return member == h.Member
}

// Table returns the catalog's name for a TableName, of which DynamoDB takes ARNs too. name is
// how errors call the member; a table's name has at least 3 letters.
func (h Home) Table(t awsjson.Text, name string) (string, error) {
	if err := h.Check(t.Value); err != nil {
		return "", err
	}
	t.Value = TableName(t.Value)
	return h.Qualify(t.Value), checkName(t, name)
}

// Reach returns the catalog's name for a table's name, or for an ARN of any account that exists.
func (h Home) Reach(s string) (string, error) {
	if !arn.Is(s) {
		return h.Qualify(s), nil
	}
	parsed, _ := arn.Parse(s)
	if member, exists := h.owner(parsed); exists {
		h.Member = member
	}
	return h.Qualify(TableName(s)), h.Check(s)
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
	member, exists := h.owner(a)
	return exists && member == h.Member
}

func (h Home) owner(a arn.ARN) (member string, exists bool) {
	if h.Accounts != nil {
		if member, exists = h.Accounts.Owner(a.Account); exists {
			return member, true
		}
	}
	if h.Account == "" || a.Account == h.Member {
		return h.Member, a.Account != ""
	}
	return "", h.Account == a.Account || slices.Contains(strings.Fields(h.Aliases), a.Account)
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
