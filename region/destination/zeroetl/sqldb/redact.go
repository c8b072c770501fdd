package sqldb

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// conditions names common SQLSTATE codes and classes.
var conditions = map[string]string{
	"08": "connection failure",
	"22": "invalid data for an index, a constraint or a trigger",
	"23": "constraint violation", "23502": "not-null violation", "23503": "foreign key violation", "23505": "unique violation", "23514": "check violation",
	"25006": "read-only transaction",
	"40001": "serialization failure", "40P01": "deadlock",
	"42501": "permission denied", "42703": "undefined column", "42P01": "undefined table",
	"53": "insufficient resources", "53100": "disk full", "53200": "out of memory",
	"54":    "limit exceeded",
	"55P03": "lock timeout",
	"57":    "shutdown or cancellation",
	"P0":    "exception in a function",
}

// redact removes the database's own text from an error, unless that cannot quote an item: the
// statement handles no items, and did not fail in a user's function. Errors reach logs and callers
// who may not read the table.
func redact(err error, sql string, handlesItems bool) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || !handlesItems && e.Where == "" {
		return err
	}
	message := cmp.Or(conditions[e.Code], conditions[fmt.Sprintf("%.2s", e.Code)], "database error")
	if e.Routine != "exec_stmt_raise" { // RAISE can put anything in these fields
		for _, field := range [][2]string{{"table", e.TableName}, {"column", e.ColumnName}, {"constraint", e.ConstraintName}, {"type", e.DataTypeName}} {
			if field[1] != "" {
				message += fmt.Sprintf(", %s %q", field[0], field[1])
			}
		}
	}
	verb, _, _ := strings.Cut(sql, " ")
	return &pgconn.PgError{Severity: verb + " failed", Code: e.Code, Message: message + "; the database's log has the full message"}
}
