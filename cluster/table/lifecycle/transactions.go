package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// dropEvery is how often the partitions of a deleting table are polled.
	dropEvery = 5 * time.Millisecond
	// A deletion that has been blocked for blockedRetry is tried only that often, because each attempt delays the
	// changes of other tables.
	blockedRetry = 30 * time.Second
	// forceDropAfter is how long a partition may fail to respond while all nodes are up. It then counts as lost.
	forceDropAfter = 5 * time.Minute
)

var (
	errUnfinished = errors.New("another table has not finished a transaction that included this one")
	// errDamaged replaces errUnfinished if the transaction may be waiting for the table itself, and so forever.
	errDamaged = errors.New("a transaction has not finished, and may include a damaged partition of this table")
)

// blockedDrop is a deletion that waits for transactions.
type blockedDrop struct {
	began, tried time.Time
	// hopeless is for how long attempts have failed without a reason to expect that the wait will end.
	hopeless time.Duration
}

// awaitTransactions reports whether a table's commit records can be dropped, and how many of its partitions have no
// intact copy. Other tables would take a committed transaction without its record for aborted, so only a partition
// that no node can bring back is given up.
func (tm *Manager) awaitTransactions(ctx context.Context, table *catalog.Table) (lost int, ready bool, err error) {
	b, known := tm.dropping[table.ID]
	if known && time.Since(b.began) >= blockedRetry && time.Since(b.tried) < blockedRetry {
		return 0, false, nil
	}
	if lost, err = tm.resolveTransactions(ctx, table); err == nil {
		return lost, true, nil
	}
	now := time.Now()
	if !known {
		b.began, b.tried = now, now
	}
	// A longer pause does not count: this node did not lead the catalog, and other nodes may have been down.
	b.hopeless += min(now.Sub(b.tried), blockedRetry)
	b.tried = now
	if down := tm.opts.Topology.Down(tm.opts.Catalog.State()); len(down) > 0 {
		b.hopeless, err = 0, fmt.Errorf("the deletion waits until the nodes %v are started or removed: %w", down, err)
	} else if errors.Is(err, errUnfinished) {
		b.hopeless = 0
	}
	tm.dropping[table.ID] = b
	if b.hopeless < forceDropAfter {
		return 0, false, err
	}
	tm.opts.Logger.Warn("deleting a table with a lost partition; a transaction that included other tables may be partly applied", "table", table.Name, "error", err)
	return 0, true, nil
}

// resolveTransactions stops new commits at a table's partitions, and waits until their leaders have
// resolved the committed transactions in other tables. It returns how many partitions have no intact copy.
func (tm *Manager) resolveTransactions(ctx context.Context, table *catalog.Table) (int, error) {
	if table.Splitting() {
		// The probe of the parent would reach only one of its children.
		return 0, storage.Errorf(storage.Unavailable, "a partition of table %s is still splitting", table.Name)
	}
	steps := make([]router.TableCommand, len(table.Partitions))
	for i, p := range table.Partitions {
		steps[i] = router.TableCommand{Table: table, Command: &command.Command{Kind: command.Resolve, Key: probeKey(p), Txn: new(command.Txn)}}
	}
	var unfinished error // set once all partitions have responded
	for {
		waits, lost := false, 0
		for _, out := range tm.opts.Router.ExecuteAll(ctx, steps) {
			if errors.Is(out.Err, host.ErrQuarantined) {
				lost++ // waiting would not bring its commit records back
				continue
			}
			if out.Err != nil && unfinished != nil && ctx.Err() != nil {
				return 0, unfinished
			}
			if out.Err != nil {
				return 0, out.Err
			}
			if out.Result.Err != nil {
				return 0, out.Result.Err
			}
			waits = waits || !out.Result.Applied
		}
		if !waits {
			if lost > 0 {
				tm.opts.Logger.Warn("deleting a damaged table; a transaction that included other tables may be partly applied", "table", table.Name)
			}
			return lost, nil
		}
		if unfinished = errUnfinished; lost > 0 {
			unfinished = errDamaged
		}
		if !loop.Sleep(ctx, dropEvery) {
			return 0, unfinished
		}
	}
}
