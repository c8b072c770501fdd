package strong

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A transaction runs in the one cluster that stores all its tables.

// refusalTimeout bounds the check that a refusal is not due to a stale catalog, and the wait for a table that is about to arrive.
const refusalTimeout = time.Second

func onStrongTable(c router.TableCommand) bool { return c.Table.Strong != nil }

// Transact executes commands atomically. A token makes it idempotent, in all regions of a strong table.
func (s *Store) Transact(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (res command.Result, err error) {
	if !slices.ContainsFunc(cmds, onStrongTable) {
		return s.ClaimAndTransact(ctx, s.claims(), cmds, token)
	}
	refused, err := s.inOneCluster(ctx, tablesOf(cmds), func(r *router.Router, stored []*catalog.Table) (err error) {
		res, err = r.ClaimAndTransact(ctx, s.claims(), withTables(cmds, stored), token)
		return fenceError(&res, err)
	})
	if refused && token != nil {
		// A refusal would tell the client that its first attempt had no effect.
		if res, found, err := s.replayRefused(ctx, cmds, token, (*router.Router).ReplayOrCancel); found || err != nil {
			return res, err
		}
	}
	return res, err
}

// claims keeps the claims of all tokens in this region, so they cost strong tables no round trip to another.
func (s *Store) claims() *router.Claims {
	return &router.Claims{Regional: s.Router, SystemTable: systable.New(s.regional).Ensure, Execute: s.Execute}
}

// Replay returns what Transact would if the transaction has already committed with this token. It only reads.
// Its receiver is a value, because Store values have always had this method.
func (s Store) Replay(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (res command.Result, found bool, err error) {
	return s.replay(ctx, cmds, token, (*router.Router).Replay)
}

// ReplayOrCancel is Replay, but also keeps earlier requests with an unused token from committing.
func (s Store) ReplayOrCancel(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (res command.Result, found bool, err error) {
	return s.replay(ctx, cmds, token, (*router.Router).ReplayOrCancel)
}

// replayFunc is a router's Replay or ReplayOrCancel.
type replayFunc func(*router.Router, context.Context, []router.TableCommand, *command.Txn) (command.Result, bool, error)

func (s *Store) replay(ctx context.Context, cmds []router.TableCommand, token *command.Txn, replay replayFunc) (res command.Result, found bool, err error) {
	if !slices.ContainsFunc(cmds, onStrongTable) {
		return replay(s.Router, ctx, cmds, token)
	}
	refused, err := s.inOneCluster(ctx, tablesOf(cmds), func(r *router.Router, stored []*catalog.Table) (err error) {
		res, found, err = replay(r, ctx, withTables(cmds, stored), token)
		return err
	})
	if refused {
		return s.replayRefused(ctx, cmds, token, replay)
	}
	return res, found, err
}

// replayRefused looks for the token of a transaction that may have been valid earlier: the tag was removed, or one
// of its tables has moved. The result has no item sizes.
func (s *Store) replayRefused(ctx context.Context, cmds []router.TableCommand, token *command.Txn, replay replayFunc) (res command.Result, found bool, err error) {
	if slices.ContainsFunc(cmds, func(c router.TableCommand) bool { return !hadStrongTransactions(c.Table) }) {
		return res, false, nil
	}
	primary := cmds[router.Primary(cmds)]
	lookUp := func(r *router.Router, t *catalog.Table) (bool, error) {
		_, found, err := replay(r, ctx, []router.TableCommand{{Table: t, Command: primary.Command}}, token)
		return found, err
	}
	if primary.Table.Local() {
		found, err = lookUp(s.Router, primary.Table)
	} else {
		found, err = routed(ctx, s, primary.Table, lookUp)
	}
	return command.Result{Results: make([]command.Result, len(cmds))}, found, err
}

func hadStrongTransactions(t *catalog.Table) bool {
	if t.Strong != nil {
		return t.Strong.ExtensionsUsed
	}
	return t.FormerStrongID != ""
}

// GetAll reads a consistent snapshot of items.
func (s *Store) GetAll(ctx context.Context, keys []router.TableKey) (found []layout.Record, err error) {
	if !slices.ContainsFunc(keys, func(k router.TableKey) bool { return k.Table.Strong != nil }) {
		return s.Router.GetAll(ctx, keys)
	}
	keys = slices.Clone(keys)
	tables := make([]*catalog.Table, len(keys))
	for i, k := range keys {
		tables[i] = k.Table
	}
	_, err = s.inOneCluster(ctx, tables, func(r *router.Router, stored []*catalog.Table) (err error) {
		for i := range keys {
			keys[i].Table = stored[i]
		}
		found, err = r.GetAll(ctx, keys)
		return err
	})
	return found, err
}

func tablesOf(cmds []router.TableCommand) []*catalog.Table {
	tables := make([]*catalog.Table, len(cmds))
	for i, c := range cmds {
		tables[i] = c.Table
	}
	return tables
}

func withTables(cmds []router.TableCommand, tables []*catalog.Table) []router.TableCommand {
	cmds = slices.Clone(cmds)
	for i := range cmds {
		cmds[i].Table = tables[i]
	}
	return cmds
}

// transaction runs on the router of one cluster, with that cluster's record of each operation's table.
type transaction func(r *router.Router, stored []*catalog.Table) error

// inOneCluster runs a transaction, and repeats it if it changed nothing because a table has moved into the region.
// refused means that no transaction may include these tables now. It updates their records in place.
func (s *Store) inOneCluster(ctx context.Context, tables []*catalog.Table, do transaction) (refused bool, err error) {
	for wait := (cutOverWait{}); ; {
		if checkTransaction(tables) != nil {
			// The tag may have been set in another region a moment ago.
			s.refresh(ctx, tables)
			if err := s.awaitMoves(ctx, tables); err != nil {
				return true, err
			}
			if err := checkTransaction(tables); err != nil {
				return true, err
			}
		}
		if err = s.attempt(tables, do); err == nil || tables[0].Local() {
			return false, err
		}
		if err := s.redirectAny(ctx, tables, err, &wait); errors.Is(err, errNotSwitched) {
			loop.Sleep(ctx, liftInterval)
			s.reload(tables)
			continue
		} else if err != nil {
			return false, err
		}
		if s.reload(tables); !slices.ContainsFunc(tables, (*catalog.Table).Local) {
			return false, err // a conversion was rolled back
		}
	}
}

func checkTransaction(tables []*catalog.Table) error {
	for _, t := range tables {
		if err := t.CheckTransaction(tables[0]); err != nil {
			return err
		}
	}
	return nil
}

// awaitMoves waits while strong tables that all move into the region have arrived only in part, as after a forced
// recovery. Their transaction was valid and will be again, so its error must be one that clients retry.
func (s *Store) awaitMoves(ctx context.Context, tables []*catalog.Table) error {
	if !partlyMoved(tables) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, refusalTimeout)
	defer cancel()
	_, err := s.regional.Catalog().Await(ctx, func(*catalog.State) bool {
		s.reload(tables)
		return !partlyMoved(tables)
	})
	if err != nil {
		return storage.Errorf(storage.Unavailable, "the tables of the transaction are moving into this region, and only some have arrived")
	}
	return nil
}

func partlyMoved(tables []*catalog.Table) bool {
	var arrived, moving bool
	for _, t := range tables {
		switch {
		case t.Strong != nil && !t.Strong.Extensions, !hadStrongTransactions(t):
			return false
		case t.Local():
			arrived = true
		case t.Moving() != nil:
			moving = true
		default:
			return false
		}
	}
	return arrived && moving
}

func (s *Store) attempt(tables []*catalog.Table, do transaction) (err error) {
	var r *router.Router
	stored := make([]*catalog.Table, len(tables))
	for i, t := range tables {
		if r, stored[i], err = s.routerFor(t); err != nil {
			return err
		}
	}
	return do(r, stored)
}

// redirectAny is redirect for a transaction, whose error does not say which of its tables is fenced.
func (s *Store) redirectAny(ctx context.Context, tables []*catalog.Table, cause error, wait *cutOverWait) error {
	seen := map[string]bool{}
	for _, t := range tables {
		if !seen[t.ID] {
			seen[t.ID] = true
			if err := s.redirect(ctx, t, cause, wait); storage.KindOf(err) != storage.KindOf(cause) || err == nil {
				return err
			}
		}
	}
	return cause
}

// refresh reads the newest records of tables, as far as their catalogs are available.
func (s *Store) refresh(ctx context.Context, tables []*catalog.Table) {
	ctx, cancel := context.WithTimeout(ctx, refusalTimeout)
	defer cancel()
	_ = s.regional.Catalog().Refresh(ctx)
	if i := slices.IndexFunc(tables, func(t *catalog.Table) bool { return !t.Local() && !t.Strong.Extensions }); i >= 0 {
		_, _, _ = latestRecord(ctx, s.nodes, tables[i])
	}
	s.reload(tables)
}

// reload replaces the records of strong tables with those that this node has now.
func (s *Store) reload(tables []*catalog.Table) {
	state := s.state()
	for i, t := range tables {
		// The request's digest depends on the TransactionID, so that must not change.
		if now, ok := state.TableByID(t.ID); ok && now.TransactionID() == t.TransactionID() {
			tables[i], _ = s.view(now)
		}
	}
}
