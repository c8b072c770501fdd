package schema

import "strings"

// A table of a member account has a qualified name: the account's ID, a colon, and the name that its clients use.
// The tables of the management account have no prefix. It is a stored format. See docs/design/accounts.md.

const accountIDLength = 12

// QualifiedName returns the catalog's name for a name that a client gives. member is empty for the management account.
// The result is never that of another account's table.
func QualifiedName(member, name string) string {
	if member == "" && strings.IndexByte(name, ':') < 0 {
		return name
	}
	return member + ":" + name
}

// SplitName is the inverse of QualifiedName for valid names.
func SplitName(qualified string) (member, name string) {
	if len(qualified) > accountIDLength && qualified[accountIDLength] == ':' {
		return qualified[:accountIDLength], qualified[accountIDLength+1:]
	}
	return "", qualified
}

// Member returns the ID of the member account that has the table, or "" for the management account.
func (t *Table) Member() string {
	member, _ := SplitName(t.Name)
	return member
}

// ShortName returns the name that the table's clients use.
func (t *Table) ShortName() string {
	_, name := SplitName(t.Name)
	return name
}
