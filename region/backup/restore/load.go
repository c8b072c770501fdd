package restore

import (
	"context"
	"errors"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Errors that a retry cannot fix.
var (
	ErrLoadEnded  = errors.New("the table is no longer loading")
	ErrRecovered  = errors.New("the region was recovered from quorum loss while the table was loading, so items may be missing")
	ErrIncomplete = errors.New("the table does not hold the items that were loaded")
)

// Permanent reports whether err means that the load cannot succeed.
func Permanent(err error) bool {
	return errors.Is(err, ErrLoadEnded) || errors.Is(err, ErrRecovered) || errors.Is(err, ErrIncomplete) || storage.KindOf(err) == storage.LimitExceeded
}

// Loader fills new tables of a node's region in bulk, for restores and imports.
//
// A job calls Create, writes items through any number of LoadWriters on any nodes, and then calls
// Finish or Abort. Until then the table is CREATING, so clients cannot use it. Finish makes the
// partitions refuse further batches, so a delayed worker cannot overwrite a client's write.
// Everything but Create is idempotent.
type Loader struct {
	node *node.Node
	// debt is a pointer so that a Loader is comparable.
	debt *func(tableID string) float64
	// pitrDays is the catalog.Table.PendingPITRDays of new tables.
	pitrDays int
}

// NewLoader returns a Loader.
func NewLoader(n *node.Node) Loader { return Loader{node: n} }

// PacedBy returns a Loader whose Writers slow down as their table's storage debt rises from 0 to 1.
func (l Loader) PacedBy(debt func(tableID string) float64) Loader {
	if debt != nil {
		l.debt = &debt
	}
	return l
}

// WithPITR returns a Loader whose new tables get point-in-time recovery for so many days once they are complete.
func (l Loader) WithPITR(days int) Loader {
	l.pitrDays = days
	return l
}

// Create adds a loading table with enough partitions for the expected bytes of items. It keeps the
// table's ID and hash seed if they are set, and fails with ResourceInUse if the name is taken.
//
// The job named in state must exist within a minute. The table is deleted if it does not, or if
// the job ends without calling Finish.
func (l Loader) Create(ctx context.Context, table schema.Table, state catalog.Loading, bytes int64) (*catalog.Table, error) {
	state.RegionID = l.node.Catalog().State().Region.ID
	state.MinPartitions = l.node.PartitionsFor(bytes)
	table.CreatedMillis = 0
	// NewWriter's ApplySettings takes epoch 0 as already applied.
	return l.node.Tables.Create(ctx, &catalog.Table{Table: table, Epoch: 1, Loading: &state, PendingPITRDays: l.pitrDays})
}

// table returns a table that is loading or has finished loading.
func (l Loader) table(ctx context.Context, id string) (*catalog.Table, error) {
	if err := l.node.Catalog().Refresh(ctx); err != nil {
		return nil, err
	}
	s := l.node.Catalog().State()
	t, ok := s.TableByID(id)
	switch {
	case !ok || t.Status == catalog.Deleting:
		return nil, ErrLoadEnded
	case t.Loading != nil && t.Loading.RegionID != "" && t.Loading.RegionID != s.Region.ID:
		return nil, ErrRecovered
	}
	return t, nil
}

func (l Loader) explain(err error, t *catalog.Table) error {
	return l.node.ExplainNoLeader(err, "the new table "+t.Name)
}

// Finish ends loading and waits until the table is ACTIVE.
func (l Loader) Finish(ctx context.Context, tableID string) error {
	t, err := l.table(ctx, tableID)
	if err != nil {
		return err
	}
	if t.Loading != nil {
		if _, err := l.fence(ctx, t); err != nil {
			return err
		}
		if err := l.update(ctx, tableID, func(t *catalog.Table) { t.Loading = nil }); err != nil {
			return err
		}
	}
	_, err = l.node.Catalog().Await(ctx, func(s *catalog.State) bool {
		t, ok := s.TableByID(tableID)
		return !ok || t.Status != catalog.Creating
	})
	return err
}

// Verify makes the partitions refuse further batches, and returns ErrIncomplete unless they hold
// that many items. It accepts a finished table, which clients may have changed.
func (l Loader) Verify(ctx context.Context, tableID string, want int64) error {
	t, err := l.table(ctx, tableID)
	if err != nil || t.Loading == nil {
		return err
	}
	got, err := l.fence(ctx, t)
	if err != nil {
		return err
	}
	// A concurrent Finish may have opened the table during the count.
	if t, err = l.table(ctx, tableID); err != nil || t.Loading == nil {
		return err
	}
	if got != want {
		return fmt.Errorf("%w: it has %d, not %d", ErrIncomplete, got, want)
	}
	return nil
}

// fence ends loading in all partitions, and counts their items.
func (l Loader) fence(ctx context.Context, t *catalog.Table) (items int64, err error) {
	cmds := make([]router.TableCommand, len(t.Partitions))
	for i, p := range t.Partitions {
		cmds[i] = batchFor(t, p, &command.LoadBatch{End: true})
	}
	for _, out := range l.node.Router().ExecuteAll(ctx, cmds) {
		if err := failure(out); err != nil {
			return 0, l.explain(err, t)
		}
		items += int64(out.Result.Seq)
	}
	return items, nil
}

// Abort deletes a table that is still loading. It leaves a finished table alone.
func (l Loader) Abort(ctx context.Context, tableID string) error {
	if err := l.node.Catalog().Refresh(ctx); err != nil {
		return err
	}
	err := l.update(ctx, tableID, func(t *catalog.Table) { t.Status = catalog.Deleting })
	if errors.Is(err, ErrLoadEnded) {
		return nil
	}
	return err
}

// update changes a table unless it has finished loading.
func (l Loader) update(ctx context.Context, id string, change func(*catalog.Table)) error {
	return l.node.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		t, ok := txn.State().TableByID(id)
		if !ok || t.Status == catalog.Deleting {
			return ErrLoadEnded
		}
		if t.Loading != nil {
			t = t.Clone()
			change(t)
			txn.PutTable(t)
		}
		return nil
	})
}
