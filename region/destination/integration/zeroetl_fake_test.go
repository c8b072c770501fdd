package integration

import (
	"context"
	"errors"
	"iter"
	"maps"
	"sync"

	"github.com/roundtabledb/roundtable/region/destination/zeroetl"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/storage/item"
)

// rows are items by their key "pk".
type rows map[string]item.Item

// contents is what a backup of the fake warehouse holds. Its maps are replaced, never changed.
type contents struct {
	owner  string
	state  sqldb.State
	rows   rows
	staged map[sqldb.Batch][]sqldb.Change
}

// fakeWarehouse is a warehouse with room for one target.
type fakeWarehouse struct {
	mu sync.Mutex
	contents
	down bool
	// loseReplies makes the first commit of each operation, and then every other one, return an error.
	loseReplies bool
	// loseBatches empties the staging table before the next Publish, as a failover can.
	loseBatches bool
	// maxChanges, if set, is the most that one transaction can apply.
	maxChanges  int
	commits     map[string]int
	connections int
	// committed sees what readers would after each commit.
	committed func(rows)
}

func (f *fakeWarehouse) with(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fakeWarehouse) connect(_ context.Context, t sqldb.Table) (c zeroetl.Target, err error) {
	f.with(func() {
		if f.connections++; f.down {
			err = errors.New("connection refused")
		}
	})
	return connection{f, t.Owner}, err
}

type connection struct {
	*fakeWarehouse
	id string
}

func (c connection) Close() {}

// transact applies a change to a copy of the contents, and commits it unless it fails.
func (c connection) transact(operation string, from *sqldb.State, change func(*contents) error) (sqldb.State, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := c.contents
	if from != nil && (c.owner != c.id || *from != c.state) {
		return next.state, sqldb.ErrConflict
	}
	if err := change(&next); err != nil {
		return next.state, err
	}
	if c.contents = next; c.committed != nil && next.rows != nil {
		c.committed(next.rows)
	}
	if c.commits[operation]++; c.loseReplies && c.commits[operation]%2 == 1 {
		return sqldb.State{}, errors.New("connection reset")
	}
	return next.state, nil
}

func (c connection) Claim(context.Context) (err error) {
	c.with(func() {
		if c.owner != "" {
			err = sqldb.ErrTaken
		} else {
			c.owner = c.id
		}
	})
	return err
}

func (c connection) Reclaim(ctx context.Context) error { return c.Claim(ctx) }

func (c connection) Release(_ context.Context, dropTable bool) error {
	c.with(func() {
		if c.owner == c.id {
			if c.contents = (contents{rows: c.rows}); dropTable {
				c.rows = nil
			}
		}
	})
	return nil
}

func (c connection) State(context.Context) (s sqldb.State, err error) {
	c.with(func() {
		if s = c.state; c.owner == "" {
			err = sqldb.ErrUnclaimed
		} else if c.owner != c.id {
			err = sqldb.ErrTaken
		}
	})
	return s, err
}

func (c *contents) write(changes []sqldb.Change) error {
	for _, change := range changes {
		key := change.Key.Get("pk").Str()
		delete(c.rows, key)
		if c.state.Rows++; change.Item != nil {
			it, err := change.Item.Decode()
			if err != nil {
				return err
			}
			c.rows[key] = it
		}
	}
	return nil
}

func (c connection) Apply(_ context.Context, from sqldb.State, watermark int64, changes iter.Seq2[sqldb.Change, error]) (sqldb.State, error) {
	var all []sqldb.Change
	operation := "advance"
	if changes != nil {
		for change, err := range changes {
			if err != nil {
				return from, err
			}
			all, operation = append(all, change), "apply"
		}
	}
	return c.transact(operation, &from, func(next *contents) error {
		if c.maxChanges > 0 && len(all) > c.maxChanges {
			return errors.New("the transaction is too large")
		}
		next.rows, next.state.Watermark = maps.Clone(next.rows), watermark
		return next.write(all)
	})
}

func (c connection) BeginLoad(_ context.Context, from sqldb.State, load string) (sqldb.State, error) {
	return c.transact("begin", &from, func(next *contents) error {
		next.state.Load, next.staged = load, map[sqldb.Batch][]sqldb.Change{}
		return nil
	})
}

func (c connection) Stage(_ context.Context, b sqldb.Batch, items []sqldb.Change) error {
	_, err := c.transact("stage", nil, func(next *contents) error {
		if next.state.Load != b.Load {
			return sqldb.ErrLoadLost
		}
		if _, ok := next.staged[b]; !ok {
			next.staged = maps.Clone(next.staged)
			next.staged[b] = items
		}
		return nil
	})
	return err
}

func (c connection) StageAll(ctx context.Context, b sqldb.Batch, items iter.Seq2[sqldb.Change, error]) error {
	var all []sqldb.Change
	for change, err := range items {
		if err != nil {
			return err
		}
		all = append(all, change)
	}
	return c.Stage(ctx, b, all)
}

func (c connection) Publish(_ context.Context, from sqldb.State, at sqldb.Position, count int64) (sqldb.State, error) {
	c.with(func() {
		if c.loseBatches {
			c.staged, c.loseBatches = nil, false
		}
	})
	return c.transact("publish", &from, func(next *contents) error {
		next.rows, next.state = rows{}, sqldb.State{Position: at, Counts: from.Counts}
		for _, items := range next.staged {
			if err := next.write(items); err != nil {
				return err
			}
		}
		if next.staged = nil; next.state.Rows-from.Rows != count {
			return sqldb.ErrLoadLost
		}
		return nil
	})
}
