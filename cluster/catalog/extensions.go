package catalog

import (
	"cmp"
	"strings"

	"github.com/roundtabledb/roundtable/storage"
)

// StrongExtensionsTag gives a strong table transactions and TTL, which DynamoDB's do not have. All
// replicas of a strong table share it. On another table, it takes effect with a conversion.
const StrongExtensionsTag = "roundtable:strong-extensions"

// ExtensionsEnabled is the only value of StrongExtensionsTag.
const ExtensionsEnabled = "enabled"

// SetExtensions turns transactions and TTL on or off.
func (s *Strong) SetExtensions(on bool) { s.Extensions, s.ExtensionsUsed = on, s.ExtensionsUsed || on }

// TransactionID identifies the table in idempotency tokens. Unlike ID, it is the same in all replicas
// of a strong table, and after that table has moved into a region.
func (t *Table) TransactionID() string {
	if t.Strong != nil {
		return t.Strong.ID
	}
	return cmp.Or(t.FormerStrongID, t.ID)
}

// CheckTransaction returns an error unless one transaction may include t and other, which are records of
// a region's catalog. They may be the same table. A transaction is valid if each of its tables passes
// this check with the first.
func (t *Table) CheckTransaction(other *Table) error {
	switch {
	case t.Strong != nil && !t.Strong.Extensions:
		return storage.Validationf("Transactions are not supported on table %s, as its MultiRegionConsistency is STRONG.", t.Name)
	case t.Local() && other.Local(), !t.Local() && !other.Local() && t.Strong.Cluster == other.Strong.Cluster:
		return nil
	}
	return storage.Validationf("A transaction on a table with MultiRegionConsistency STRONG can only include other such tables of the same three regions. Table %s %s, but table %s %s.",
		other.Name, other.describeConsistency(), t.Name, t.describeConsistency())
}

func (t *Table) describeConsistency() string {
	switch {
	case t.Local():
		return "is not STRONG"
	case t.Moving() != nil:
		return "is STRONG until it has moved into this region"
	case t.Strong.Witness != "":
		return "is STRONG in " + strings.Join(t.Strong.Regions, ", ") + " with a witness in " + t.Strong.Witness
	}
	return "is STRONG in " + strings.Join(t.Strong.Regions, ", ")
}
