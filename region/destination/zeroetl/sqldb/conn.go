package sqldb

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A statement ends at either limit. Both are far below Redshift's 16 MB and 32,767 parameters.
const (
	statementRows  = 500
	statementBytes = 512 << 10
)

// replyTimeout bounds a statement whose work does not grow with the table, so that a connection
// that hangs is replaced long before the caller's deadline.
const replyTimeout = 2 * time.Minute

// Conn is a connection that works on one Table. It is not safe for concurrent use.
type Conn struct {
	session session
	dialect *dialect
	table   Table
	// bucket is nil unless rows may be loaded with COPY.
	bucket *Bucket
}

// Close ends the connection.
func (c *Conn) Close() { c.session.close() }

// tx is a transaction. After its first error it skips all statements, and they return nothing.
type tx struct {
	*Conn
	ctx context.Context
	err error
}

// transact commits unless body or one of its statements fails. If the commit itself returns an
// error, it may have taken effect.
func (c *Conn) transact(ctx context.Context, body func(*tx)) error {
	x := &tx{Conn: c, ctx: ctx}
	x.run(c.dialect.begin)
	body(x)
	if x.err != nil {
		_, _ = c.queryWithTimeout(ctx, "ROLLBACK", nil) // fails only if the connection is closed
	}
	x.bulk("COMMIT")
	return x.err
}

// queryWithTimeout runs a statement within replyTimeout.
func (c *Conn) queryWithTimeout(ctx context.Context, sql string, params [][]byte) (result, error) {
	limited, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	r, err := c.session.run(limited, sql, params)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("the database did not respond within %v: %w", replyTimeout, err)
	}
	return r, err
}

func (x *tx) fail(err error) {
	if x.err == nil {
		x.err = err
	}
}

func (x *tx) send(sql string, params [][]byte, handlesItems bool) (r result) {
	if x.err == nil {
		r, x.err = x.queryWithTimeout(x.ctx, sql, params)
		x.err = redact(x.err, sql, handlesItems)
	}
	if x.err != nil {
		return result{}
	}
	return r
}

// run runs a statement that handles no items.
func (x *tx) run(sql string, args ...any) result {
	var params [][]byte
	for _, arg := range args {
		params = append(params, fmt.Append([]byte{}, arg))
	}
	return x.send(sql, params, false)
}

// bulk runs a statement that may take as long as the transaction's context allows.
func (x *tx) bulk(sql string) (r result) {
	if x.err == nil {
		r, x.err = x.session.run(x.ctx, sql, nil)
		x.err = redact(x.err, sql, true)
	}
	if x.err != nil {
		return result{}
	}
	return r
}

// analyze updates the planner's statistics of a table, where the dialect needs that.
func (x *tx) analyze(table string) {
	if x.dialect.analyze != "" {
		x.bulk(fmt.Sprintf(x.dialect.analyze, table))
	}
}

// optional runs a statement of the dialect, if it has one.
func (x *tx) optional(format, table string) {
	if format != "" {
		x.run(fmt.Sprintf(format, table))
	}
}

// integer parses a result. NULL is 0.
func (x *tx) integer(text []byte) int64 {
	n, err := strconv.ParseInt(string(text), 10, 64)
	if text != nil {
		x.fail(err)
	}
	return n
}

// encode returns the values for Table.rowColumns, and counts the row.
func (c *Conn) encode(change Change, markDeleted bool, counts *Counts) ([][]byte, error) {
	row, altered, err := c.dialect.row(c.table, change)
	if markDeleted {
		row = append(row, strconv.AppendBool(nil, change.Item == nil))
	}
	if counts.Rows++; altered {
		counts.Altered++
	}
	return row, err
}

// insert adds a row for each change. With markDeleted, the table has deletedColumn.
func (x *tx) insert(table string, changes iter.Seq2[Change, error], markDeleted bool) (counts Counts) {
	columns, types := x.table.rowColumns(markDeleted), append(x.dialect.types(x.table), boolean)
	var params [][]byte
	var rows []string
	size := 0
	flush := func() {
		if len(params) > 0 {
			x.send("INSERT INTO "+table+" ("+columns+") VALUES "+strings.Join(rows, ", "), params, true)
		}
		params, rows, size = slices.Delete(params, 0, len(params)), rows[:0], 0
	}
	for change, err := range changes {
		if x.fail(err); x.err != nil {
			break
		}
		row, err := x.encode(change, markDeleted, &counts)
		x.fail(err)
		values := make([]string, len(row))
		for i, value := range row {
			values[i], params = x.dialect.bind(types[i], value, params)
			size += len(value)
		}
		rows = append(rows, "("+strings.Join(values, ", ")+")")
		if size >= statementBytes || len(rows) >= statementRows {
			flush()
		}
	}
	flush()
	return counts
}
