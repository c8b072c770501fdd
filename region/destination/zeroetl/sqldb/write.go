package sqldb

import (
	"context"
	"fmt"
	"iter"
)

// changesTable is the temporary table in which Apply stages changes.
const changesTable = `"` + internalPrefix + `changes"`

// Apply writes changes to distinct keys and advances the watermark, atomically. changes may be nil.
// It returns the new state, or ErrConflict if the stored one is not from.
func (c *Conn) Apply(ctx context.Context, from State, watermark int64, changes iter.Seq2[Change, error]) (State, error) {
	rows, err := c.prepare(ctx, changes, true, copyFromRows)
	defer rows.discard(ctx)
	if err != nil {
		return from, err
	}
	return c.update(ctx, from, func(x *tx, s *State) {
		t := x.table
		if x.lockTarget(from).oid != from.oid {
			x.fail(ErrConflict)
		}
		if s.Watermark = watermark; changes == nil {
			return
		}
		x.createChanges()
		s.Counts = s.plus(x.fill(changesTable, rows))
		x.analyze(changesTable)
		x.bulk(fmt.Sprintf("DELETE FROM %[1]s USING %[2]s WHERE %[1]s.%[3]s = %[2]s.%[3]s", t.target(), changesTable, quote(hashColumn)))
		x.bulk(copyRows(t, changesTable) + " WHERE NOT " + quote(deletedColumn))
		x.run("DROP TABLE " + changesTable)
	})
}

func (x *tx) createChanges() {
	x.run("CREATE TEMPORARY TABLE " + changesTable + " " + x.dialect.definition(x.table, ", "+quote(deletedColumn)+" BOOLEAN"))
}

func copyRows(t Table, from string) string {
	return "INSERT INTO " + t.target() + " (" + t.columns() + ") SELECT " + t.columns() + " FROM " + from
}

// BeginLoad creates the staging tables of a load, and drops those of an earlier one. The ID consists
// of lower-case letters and digits, and is never reused.
func (c *Conn) BeginLoad(ctx context.Context, from State, load string) (State, error) {
	return c.update(ctx, from, func(x *tx, s *State) {
		x.dropStaging(from.Load)
		x.run("CREATE TABLE " + x.table.staging(load) + " " + x.dialect.definition(x.table, ""))
		x.run("CREATE TABLE " + x.table.batches(load) + " (task INTEGER NOT NULL, batch INTEGER NOT NULL, PRIMARY KEY (task, batch))")
		if x.dialect.plainView && x.lookup(x.table.Name).oid == 0 {
			x.storePlain(x.table.staging(load)) // while that needs no rewrite
		}
		s.Load = load
	})
}

// dropStaging takes its locks in the same order as Stage.
func (x *tx) dropStaging(load string) {
	if load != "" {
		x.run("DROP TABLE IF EXISTS " + x.table.batches(load))
		x.run("DROP TABLE IF EXISTS " + x.table.staging(load))
	}
}

// Batch identifies a part of a load. Every attempt at it must have the same items.
type Batch struct {
	Load         string
	Task, Number int
}

// Stage adds a batch to the staging table, unless it is there already. It returns ErrLoadLost once
// the load has been published, replaced or released.
func (c *Conn) Stage(ctx context.Context, b Batch, items []Change) error {
	return c.StageAll(ctx, b, each(items...))
}

// StageAll is Stage for a batch that need not fit in memory. It may return without reading all items.
func (c *Conn) StageAll(ctx context.Context, b Batch, items iter.Seq2[Change, error]) error {
	rows, err := c.prepare(ctx, items, false, 1)
	defer rows.discard(ctx)
	if err != nil {
		return err
	}
	return loadError(c.transact(ctx, func(x *tx) {
		batches := x.table.batches(b.Load)
		// Of two concurrent attempts, the lock stops one on Redshift and the primary key on PostgreSQL.
		if x.dialect.lockBatches != "" {
			x.bulk(fmt.Sprintf(x.dialect.lockBatches, batches)) // it waits for the batches of other tasks
		}
		if len(x.run("SELECT 1 FROM "+batches+" WHERE task = $1 AND batch = $2", b.Task, b.Number).rows) > 0 {
			return
		}
		x.run("INSERT INTO "+batches+" VALUES ($1, $2)", b.Task, b.Number)
		x.fill(x.table.staging(b.Load), rows)
	}))
}

func loadError(err error) error {
	if isUndefinedTable(err) {
		return ErrLoadLost
	}
	return err
}

// Publish replaces the target's rows with those of the load in progress, which is the source's state
// at a position. It returns ErrLoadLost unless the staging table has the expected number of rows.
func (c *Conn) Publish(ctx context.Context, from State, at Position, rows int64) (State, error) {
	s, err := c.update(ctx, from, func(x *tx, s *State) {
		t, staging := x.table, x.table.staging(from.Load)
		x.run("DROP TABLE " + t.batches(from.Load))
		var staged Counts
		for _, row := range x.bulk("SELECT COUNT(*), SUM(CASE WHEN " + quote(alteredColumn) + " THEN 1 ELSE 0 END) FROM " + staging).rows {
			staged = Counts{x.integer(row[0]), x.integer(row[1])}
		}
		if staged.Rows != rows { // the database was restored or failed over during the load
			x.fail(ErrLoadLost)
		}
		if x.lockTarget(from).oid == 0 {
			x.promote(staging)
		} else {
			// A rename would lose views and grants, and readers with an older snapshot would see a
			// truncated table as empty.
			x.bulk("DELETE FROM " + t.target())
			x.bulk(copyRows(t, staging))
			x.run("DROP TABLE " + staging)
		}
		x.analyze(t.target())
		*s = State{Position: at, Counts: s.plus(staged), oid: x.lookup(t.Name).oid}
		if x.dialect.plainView {
			// A view follows its table through a rename, so it may be showing an earlier target.
			if view := x.lookup(t.Name + viewSuffix); view.oid == 0 || view.marked && s.oid != from.oid {
				x.createView(s.oid)
			}
		}
	})
	return s, loadError(err)
}

// promote turns a staging table into the target.
func (x *tx) promote(staging string) {
	t := x.table
	x.storePlain(staging)
	x.run("ALTER TABLE " + staging + " RENAME TO " + quote(t.Name))
	x.mark("TABLE", t.target())
	if x.dialect.indexes {
		x.bulk("ALTER TABLE " + t.target() + " ADD PRIMARY KEY (" + quote(hashColumn) + ")")
		// A B-tree entry holds 2,704 bytes: any partition key, but not every pair of keys.
		x.bulk("CREATE INDEX ON " + t.target() + " (" + quote(t.Keys[0].Name) + ")")
	}
}
