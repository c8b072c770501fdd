package sqldb

import (
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/item"
)

// sqlType is a column's type, and the expression that converts a text parameter to it.
type sqlType struct{ name, parse string }

// varbyte takes a literal instead of a parameter, because Redshift documents FROM_HEX only for literals.
var varbyte = sqlType{"VARBYTE(2048)", "FROM_HEX('%s')"}

func cast(name string) sqlType { return sqlType{name, "CAST(%s AS " + name + ")"} }

// dialect is what differs between PostgreSQL and Redshift.
type dialect struct {
	keys              map[item.Kind]sqlType
	value, hash, text sqlType
	// tableOptions follows the columns of a table of items.
	tableOptions string
	// begin starts a transaction.
	begin string
	// lockState and lockBatches exclude other writers. lockTarget keeps a table from being dropped.
	// Each is a format for the table's name, or empty.
	lockState, lockBatches, lockTarget string
	// identify allows updates of a table without a key in a database that publishes all its tables.
	identify string
	// analyze is needed where the planner has no statistics of a new table.
	analyze string
	// indexes says that the database has indexes, and plainView that it can define the JSON view.
	indexes, plainView bool

	// maxText limits a text parameter and each string in an item, and maxValue an item's JSON, in bytes.
	maxText, maxValue int
	// integerDigits and fractionDigits limit a number in a key column.
	integerDigits, fractionDigits int
	// rejects reports whether the database cannot store a character.
	rejects func(rune) bool
}

var postgres = &dialect{
	keys:  map[item.Kind]sqlType{item.S: cast("text"), item.N: cast("numeric"), item.B: {"bytea", "decode(%s, 'hex')"}},
	value: cast("jsonb"), hash: sqlType{"bytea", "decode(%s, 'hex')"}, text: cast("text"),
	// The idle timeout frees the locks of a node that has been cut off, and the keepalives do so in
	// the middle of a statement. A statement_timeout meant for queries would fail every large load.
	begin: "BEGIN; SET LOCAL lock_timeout = '30s'; SET LOCAL idle_in_transaction_session_timeout = '30s'; SET LOCAL statement_timeout = 0; " +
		"SET LOCAL tcp_keepalives_idle = 15; SET LOCAL tcp_keepalives_interval = 5; SET LOCAL tcp_keepalives_count = 3",
	identify:   "ALTER TABLE %s REPLICA IDENTITY FULL",
	lockState:  "LOCK TABLE %s IN EXCLUSIVE MODE",
	lockTarget: "LOCK TABLE %s IN ROW EXCLUSIVE MODE",
	analyze:    "ANALYZE %s (" + quote(hashColumn) + ")",
	indexes:    true, plainView: true,
	maxText: math.MaxInt, maxValue: math.MaxInt, integerDigits: math.MaxInt, fractionDigits: math.MaxInt,
	rejects: func(r rune) bool { return r == 0 },
}

// redshift does not enforce keys, and its TRUNCATE commits, so nothing relies on either.
var redshift = &dialect{
	keys: map[item.Kind]sqlType{
		item.S: cast("VARCHAR(2048)"), item.N: cast("DECIMAL(38,10)"), item.B: varbyte,
	},
	value: sqlType{"SUPER", "JSON_PARSE(CAST(%s AS VARCHAR(65535)))"}, hash: cast("CHAR(64)"), text: cast("VARCHAR(65535)"),
	tableOptions: " DISTKEY (" + quote(hashColumn) + ")",
	begin:        "BEGIN",
	// LOCK would block queries of the watermark, and wait for them. An UPDATE excludes only writers,
	// and takes its snapshot once it has the table's write lock.
	lockState: "UPDATE %s SET watermark_ms = watermark_ms", lockBatches: "LOCK %s",
	// SUPER and VARBYTE hold 16 MB, but only 1 MB in older versions.
	maxText: 65535, maxValue: 30 * varbytePiece, integerDigits: 28, fractionDigits: 10,
	rejects: func(r rune) bool { return r == 0 || r >= 0xFDD0 && r <= 0xFDEF || r == 0xFFFE || r == 0xFFFF },
}

var boolean = cast("BOOLEAN")

// types returns the types of Table.columns.
func (d *dialect) types(t Table) (types []sqlType) {
	for _, c := range t.Keys {
		types = append(types, d.keys[c.Kind])
	}
	return append(types, d.value, d.hash, boolean, d.text)
}

// definition is the part of CREATE TABLE after the name. extra adds columns.
func (d *dialect) definition(t Table, extra string) string {
	columns := strings.Split(t.columns(), ", ")
	for i, typ := range d.types(t) {
		columns[i] += " " + typ.name
	}
	return "(" + strings.Join(columns, ", ") + extra + ")" + d.tableOptions
}

// bind returns the expression for a value, and appends its parameter, if it has one, to params.
func (d *dialect) bind(typ sqlType, value []byte, params [][]byte) (string, [][]byte) {
	if typ == varbyte {
		return fmt.Sprintf(typ.parse, value), params // keyParam has encoded it in hexadecimal
	}
	if len(value) <= d.maxText {
		return fmt.Sprintf(typ.parse, fmt.Sprint("$", len(params)+1)), append(params, value)
	}
	// Only an item on Redshift can exceed maxText. JSON_PARSE also takes a VARBYTE, which can be longer.
	var pieces []string
	for piece := range slices.Chunk(value, varbytePiece) {
		pieces = append(pieces, fmt.Sprintf(varbyte.parse, hex.EncodeToString(piece)))
	}
	return "JSON_PARSE(" + strings.Join(pieces, " || ") + ")", params
}

// varbytePiece is a number of bytes that fits a VARCHAR in hexadecimal.
const varbytePiece = 32_000
