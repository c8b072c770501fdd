package sqldb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/item"
)

// Errors that callers match with errors.Is.
var (
	// ErrUnclaimed says that the state table does not exist.
	ErrUnclaimed = errors.New("the integration's state table does not exist")
	// ErrTaken says that a name belongs to a user or to another integration.
	ErrTaken = errors.New("the target is in use")
	// ErrConflict says that the stored State differs from the expected one. Nothing was changed.
	ErrConflict = errors.New("the target was changed concurrently")
	// ErrLoadLost says that a load's staging table is gone or incomplete.
	ErrLoadLost = errors.New("the staging table is missing or incomplete")
)

// Position is a state of the source table.
type Position struct {
	// Archive names the point-in-time archive. It is empty before the first load.
	Archive string
	// Watermark is the commit time, in Unix milliseconds, of the last change that is included.
	Watermark int64
}

// Counts counts written or deleted rows, and the written ones that differ from their item.
type Counts struct {
	Rows    int64 `json:"rows"`
	Altered int64 `json:"altered"`
}

func (c Counts) plus(d Counts) Counts { return Counts{c.Rows + d.Rows, c.Altered + d.Altered} }

// State is stored beside the target table, and changes in the same transactions.
type State struct {
	Position
	// Load is the ID of the load in progress, if any.
	Load string
	// Counts are totals since the integration was created.
	Counts
	// Detached says that the table that Position describes was dropped, or replaced by a restored copy.
	Detached bool

	oid int64
}

// relation is a table, view or index. Its oid is 0 if it does not exist.
type relation struct {
	oid int64
	// marked says that it has the integration's comment.
	marked bool
	// owner is the ID of the integration that its comment names, if any.
	owner string
}

func (x *tx) lookup(name string) relation {
	rows := x.run(`SELECT c.oid, d.description FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace `+
		`LEFT JOIN pg_catalog.pg_description d ON d.objoid = c.oid AND d.objsubid = 0 WHERE n.nspname = $1 AND c.relname = $2`, x.table.Schema, name).rows
	if len(rows) == 0 {
		return relation{}
	}
	r := relation{oid: x.integer(rows[0][0]), marked: string(rows[0][1]) == x.table.comment()}
	if owner, ok := strings.CutPrefix(string(rows[0][1]), commentPrefix); ok && identifier.MatchString(owner) {
		r.owner = owner
	}
	return r
}

// foreign reports whether the integration did not create the relation. A user may have replaced the
// comment, and a restore may have changed the OID.
func (r relation) foreign(oid int64) bool { return r.oid != 0 && r.oid != oid && !r.marked }

func (x *tx) taken(name string) {
	x.fail(fmt.Errorf("%w: %s.%s exists and was not created by this integration; drop or rename it, or choose another target table", ErrTaken, x.table.Schema, name))
}

// lockTarget returns the target table, and fails if it is not the integration's own.
func (x *tx) lockTarget(s State) relation {
	r := x.lookup(x.table.Name)
	if r.oid != 0 && !r.foreign(s.oid) && x.dialect.lockTarget != "" {
		x.optional(x.dialect.lockTarget, x.table.target())
		r = x.lookup(x.table.Name)
	}
	if r.foreign(s.oid) {
		x.taken(x.table.Name)
	}
	return r
}

// readState fails unless the state table is the integration's own.
func (x *tx) readState() (s State) {
	name := x.table.Name + stateSuffix
	switch r := x.lookup(name); {
	case r.oid == 0:
		x.fail(ErrUnclaimed)
	case !r.marked:
		x.taken(name)
	}
	rows := x.run("SELECT archive, watermark_ms, load_id, rows_written, rows_altered, table_oid FROM " + x.table.state()).rows
	if len(rows) != 1 {
		x.fail(fmt.Errorf("%s%s must have one row: drop it to reload the table", x.table, stateSuffix))
		return s
	}
	row := rows[0]
	return State{
		Position: Position{string(row[0]), x.integer(row[1])}, Load: string(row[2]),
		Counts: Counts{x.integer(row[3]), x.integer(row[4])}, oid: x.integer(row[5]),
	}
}

// update runs body and stores the state that it leaves, provided that the stored one is still from.
func (c *Conn) update(ctx context.Context, from State, body func(*tx, *State)) (State, error) {
	s := from
	err := c.transact(ctx, func(x *tx) {
		x.optional(x.dialect.lockState, x.table.state())
		stored := x.readState()
		if stored.Detached = from.Detached; stored != from {
			x.fail(ErrConflict)
		}
		body(x, &s)
		x.run("UPDATE "+x.table.state()+" SET archive = $1, watermark_ms = $2, load_id = $3, rows_written = $4, rows_altered = $5, table_oid = $6",
			s.Archive, s.Watermark, s.Load, s.Rows, s.Altered, s.oid)
	})
	return s, err
}

// State reads the copy's state. It returns ErrUnclaimed or ErrTaken if the integration has none.
func (c *Conn) State(ctx context.Context) (s State, err error) {
	err = c.transact(ctx, func(x *tx) {
		s = x.readState()
		r := x.lookup(x.table.Name)
		if s.Detached = r.oid != s.oid; r.foreign(s.oid) {
			x.taken(x.table.Name)
		}
	})
	return s, err
}

// Claim reserves the target's name by creating the state table. The target table appears with the
// first load. It returns ErrTaken if one of the names is in use.
func (c *Conn) Claim(ctx context.Context) error { return c.transact(ctx, (*tx).claim) }

// Reclaim is Claim, but also takes over a target with the same keys that another integration has
// released. The target keeps its rows until the first load is published.
func (c *Conn) Reclaim(ctx context.Context) error {
	return c.transact(ctx, func(x *tx) {
		t := x.table
		if r := x.lookup(t.Name); r.owner != "" && !r.marked && x.lookup(t.Name+stateSuffix).oid == 0 {
			x.checkKeys(r.oid)
			x.mark("TABLE", t.target())
			if x.lookup(t.Name+viewSuffix).owner == r.owner {
				x.mark("VIEW", t.view())
			}
			x.inheritFunction(r.owner)
		}
		x.claim()
	})
}

// checkKeys compares the integration's key columns with those of a table, which precede valueColumn.
func (x *tx) checkKeys(oid int64) {
	kinds := map[string]item.Kind{"text": item.S, "varchar": item.S, "numeric": item.N}
	var have, want []string
	for _, row := range x.run("SELECT a.attname, t.typname FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_type t ON t.oid = a.atttypid "+
		"WHERE a.attrelid = $1 AND a.attnum > 0 ORDER BY a.attnum", oid).rows {
		if string(row[0]) == valueColumn {
			break
		}
		have = append(have, fmt.Sprintf("%s:%s", row[0], cmp.Or(kinds[string(row[1])], item.B)))
	}
	for _, c := range x.table.Keys {
		want = append(want, fmt.Sprintf("%s:%s", c.Name, c.Kind))
	}
	if !slices.Equal(have, want) {
		x.fail(fmt.Errorf("%w: %s has the key columns %v, but the source needs %v; drop it, or choose another target table", ErrTaken, x.table, have, want))
	}
}

func (x *tx) claim() {
	t := x.table
	for _, name := range []string{t.Name, t.Name + viewSuffix, t.Name + stateSuffix} {
		if r := x.lookup(name); r.foreign(0) && r.owner != "" {
			x.fail(fmt.Errorf("%w: %s.%s was created by another integration; once that is deleted and %s%s is gone, --reuse-target replaces the table's rows",
				ErrTaken, t.Schema, name, t, stateSuffix))
		} else if r.foreign(0) {
			x.taken(name)
		}
	}
	x.run("CREATE TABLE " + t.state() + " (archive VARCHAR(256) NOT NULL, watermark_ms BIGINT NOT NULL, load_id VARCHAR(32) NOT NULL, " +
		"rows_written BIGINT NOT NULL, rows_altered BIGINT NOT NULL, table_oid BIGINT NOT NULL)")
	x.mark("TABLE", t.state())
	x.optional(x.dialect.identify, t.state())
	x.run("INSERT INTO " + t.state() + " VALUES ('', 0, '', 0, 0, 0)")
	// A user without the right to create this should learn it now, and not after the load.
	x.createChanges()
	x.run("DROP TABLE " + changesTable)
}

// mark sets the integration's comment. COMMENT takes no parameters.
func (x *tx) mark(kind, name string) {
	x.run("COMMENT ON " + kind + " " + name + " IS '" + x.table.comment() + "'")
}

// Release drops the state table and any staging tables, which fences all writers. With dropTable it
// also drops the target table and its view. It leaves alone what the integration did not create, and
// fails rather than drop a user's dependent objects.
func (c *Conn) Release(ctx context.Context, dropTable bool) error {
	t := c.table
	// Redshift takes its snapshot at the first query, so the lock must come first in a transaction.
	claimed := false
	if err := c.transact(ctx, func(x *tx) { claimed = x.lookup(t.Name + stateSuffix).marked }); err != nil {
		return err
	}
	return c.transact(ctx, func(x *tx) {
		var s State
		if claimed {
			x.optional(x.dialect.lockState, t.state())
			s = x.readState()
			x.dropStaging(s.Load)
			x.run("DROP TABLE " + t.state())
		}
		defer x.dropUnusedFunction()
		if !dropTable {
			return
		}
		if x.lookup(t.Name + viewSuffix).marked {
			x.run("DROP VIEW " + t.view())
		}
		if r := x.lookup(t.Name); r.oid != 0 && !r.foreign(s.oid) {
			x.lockTarget(s)
			x.run("DROP TABLE " + t.target())
		}
	})
}
