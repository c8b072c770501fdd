// Package sqldb keeps the copy of one table in PostgreSQL or Redshift. It owns all SQL, and knows
// nothing of the cluster or the archive.
//
// Every change is one transaction that also compares and sets the copy's State, so it takes effect
// at most once. Item data is sent only as bind parameters, hexadecimal literals or staged files.
// See docs/design/zero-etl.md.
package sqldb

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The names of the other objects and columns of a copy.
const (
	viewSuffix     = "_json"
	stateSuffix    = "_sync"
	internalPrefix = "roundtable_"
	functionPrefix = internalPrefix + "plain_"
	commentPrefix  = "Roundtable integration "

	hashColumn     = "_key_hash"
	valueColumn    = "value"
	alteredColumn  = "_altered"
	originalColumn = "_original"
	deletedColumn  = "_deleted"
)

const (
	// maxIdentifier is PostgreSQL's limit, beyond which it truncates names. Redshift's is higher.
	maxIdentifier = 63
	maxTableName  = maxIdentifier - max(len(viewSuffix), len(stateSuffix))
)

// identifier excludes upper case, which Redshift folds even in quotes.
var identifier = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)

// reservedColumns are this package's columns, and the system columns of both databases.
var reservedColumns = []string{
	hashColumn, valueColumn, alteredColumn, originalColumn, deletedColumn, plainColumn, "item", "partition_key", "sort_key",
	"tableoid", "xmin", "cmin", "xmax", "cmax", "ctid", "oid", "insertxid", "deletexid", "rowid",
}

// Table describes the copy that an integration keeps.
type Table struct {
	// Owner is the integration's ID: lower-case letters and digits.
	Owner  string `json:"owner"`
	Schema string `json:"schema"`
	Name   string `json:"name"`
	// Keys are the columns of the partition key and of the sort key, if there is one.
	Keys []Column `json:"keys"`
}

// Column holds a key attribute.
type Column struct {
	Name      string    `json:"name"`
	Attribute string    `json:"attribute"`
	Kind      item.Kind `json:"kind"`
}

// NewTable checks the names of a copy of source. An empty name is derived from the source's, which includes
// the ID of a member account.
func NewTable(owner, schemaName, name string, source *schema.Table) (Table, error) {
	if name == "" {
		name = deriveIdentifier(source.Name)
	}
	t := Table{Owner: owner, Schema: schemaName, Name: name}
	switch {
	case !identifier.MatchString(schemaName) || len(schemaName) > maxIdentifier || strings.HasPrefix(schemaName, "pg_"):
		return t, fmt.Errorf("the schema name must have at most %d lower-case letters, digits and underscores, and not start with a digit or pg_", maxIdentifier)
	case !identifier.MatchString(name) || len(name) > maxTableName:
		return t, fmt.Errorf("the target table's name must have at most %d lower-case letters, digits and underscores, and not start with a digit: set --target-table", maxTableName)
	case strings.HasSuffix(name, viewSuffix) || strings.HasSuffix(name, stateSuffix) || strings.HasPrefix(name, internalPrefix):
		return t, errors.New("the target table's name must not start with " + internalPrefix + " or end with " + viewSuffix + " or " + stateSuffix + ": set --target-table")
	}
	t.addKey(source.Partition, "partition_key")
	if source.Sort != nil {
		t.addKey(*source.Sort, "sort_key")
	}
	return t, nil
}

func (t *Table) addKey(key schema.KeyAttribute, fallback string) {
	name := deriveIdentifier(key.Name)
	taken := slices.Contains(reservedColumns, name) || len(t.Keys) > 0 && t.Keys[0].Name == name
	if taken || len(name) > maxIdentifier || strings.Trim(name, "_") == "" {
		name = fallback
	}
	t.Keys = append(t.Keys, Column{Name: name, Attribute: key.Name, Kind: key.Kind})
}

func deriveIdentifier(name string) string {
	name = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, strings.ToLower(name))
	if !identifier.MatchString(name) {
		return "_" + name
	}
	return name
}

// String returns the qualified name, for messages.
func (t Table) String() string { return t.Schema + "." + t.Name }

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func (t Table) qualify(name string) string { return quote(t.Schema) + "." + quote(name) }

func (t Table) target() string   { return t.qualify(t.Name) }
func (t Table) view() string     { return t.qualify(t.Name + viewSuffix) }
func (t Table) state() string    { return t.qualify(t.Name + stateSuffix) }
func (t Table) function() string { return t.qualify(functionPrefix + t.Owner) }

// staging holds the rows of a load, and batches lists the batches that it contains.
func (t Table) staging(load string) string { return t.qualify(internalPrefix + "load_" + load) }
func (t Table) batches(load string) string { return t.qualify(internalPrefix + "batches_" + load) }

// comment marks the objects that the integration has created. Unlike an OID, it survives a dump.
func (t Table) comment() string { return commentPrefix + deriveIdentifier(t.Owner) }

func (t Table) keyColumns() string {
	var names []string
	for _, c := range t.Keys {
		names = append(names, quote(c.Name))
	}
	return strings.Join(names, ", ")
}

// rowColumns is columns, followed by deletedColumn if markDeleted is set.
func (t Table) rowColumns(markDeleted bool) string {
	if markDeleted {
		return t.columns() + ", " + quote(deletedColumn)
	}
	return t.columns()
}

// columns lists all columns, in the order of a row's values.
func (t Table) columns() string {
	return strings.Join([]string{t.keyColumns(), quote(valueColumn), quote(hashColumn), quote(alteredColumn), quote(originalColumn)}, ", ")
}
