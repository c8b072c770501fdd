package faults

import (
	"context"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/items"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/query"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const conflictText = "Transaction is ongoing for the item"

var (
	errAmbiguous = storage.Errorf(storage.Ambiguous, "an injected fault hides the outcome")
	errConflict  = storage.Errorf(storage.TransactionConflict, conflictText)
	// errUnprocessed makes a batch hand one of its parts back.
	errUnprocessed = storage.Errorf(storage.Throttled, "an injected fault leaves it unprocessed")
)

// store injects faults into the reads and writes of one region.
type store struct {
	items.Store
	arnPrefix string
}

// Store implements items.Interceptor.
func (in *Injector) Store(next items.Store, arnPrefix string) items.Store {
	return &store{next, arnPrefix}
}

// before chooses among the faults that precede any access, and those that are possible for this one. It carries
// out a delay, and returns the error of throttling. write is nil for a read.
func (s *store) before(ctx context.Context, c *call, tables []*catalog.Table, write *command.Command, possible ...Kind) (pending, error) {
	fault, err := c.chooseAndDelay(ctx, tables, possible...)
	if err != nil || fault.Kind != Throttle {
		return fault, err
	}
	return fault, s.throttled(throttle.Access{Table: tables[covered(&fault.Rule, tables)], Command: write})
}

// throttled returns the exception of an access. It names a GSI that is read, because that has its own capacity.
func (s *store) throttled(access throttle.Access) error {
	limit := usage.Provisioned
	if access.Table.BillingMode == schema.PayPerRequest {
		limit = usage.KeyRange
	}
	access.Rejected, access.Violations = true, []throttle.Violation{{Index: access.GlobalIndex(), Limit: limit}}
	return access.Exception(s.arnPrefix)
}

func (c *call) chooseAndDelay(ctx context.Context, tables []*catalog.Table, possible ...Kind) (pending, error) {
	fault, isNew := c.choose(tables, append(possible, Throttle, Delay)...)
	if isNew && fault.Kind == Delay && !loop.Sleep(ctx, fault.Delay) {
		return fault, storage.Errorf(storage.Unavailable, "the request ended during an injected delay: %w", context.Cause(ctx))
	}
	return fault, nil
}

// BatchGet implements items.Interceptor. The reads then find the fault that it has chosen.
func (in *Injector) BatchGet(ctx context.Context, keys []router.TableKey) {
	c := callOf(ctx)
	if c == nil {
		return
	}
	tables := tablesOfKeys(keys)
	// If the request ends during a delay, its reads fail.
	if fault, _ := c.chooseAndDelay(ctx, tables, when(len(keys) > 1, Unprocessed, Reorder)...); fault.Kind == Unprocessed {
		c.unread = map[tableKey]bool{}
		for _, i := range leftOut(&fault.Rule, tables) {
			c.unread[tableKey{keys[i].Table.ID, string(keys[i].Key)}] = true
		}
	}
}

// leftOut returns the indexes of the parts of a batch that stay unprocessed: the last that a rule applies to, and
// every second one before it. Of two or more parts, at least one is therefore processed.
func leftOut(r *Rule, tables []*catalog.Table) (parts []int) {
	leave := true
	for i, t := range slices.Backward(tables) {
		if r.coversTable(t.Name) {
			if leave {
				parts = append(parts, i)
			}
			leave = !leave
		}
	}
	return parts
}

// Get implements items.Store.
func (s *store) Get(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (item.Encoded, error) {
	c := callOf(ctx)
	if c == nil {
		return s.Store.Get(ctx, t, key, consistent)
	}
	if c.unread[tableKey{t.ID, string(key)}] {
		return nil, errUnprocessed
	}
	fault, err := s.before(ctx, c, []*catalog.Table{t}, nil, when(!consistent, StaleRead)...)
	if err != nil {
		return nil, err
	}
	found, err := s.Store.Get(ctx, t, key, consistent)
	if err == nil && fault.Kind == StaleRead {
		if old, changed := c.in.oldItems(s, t, &fault, key)[string(key)]; changed {
			return old, nil
		}
	}
	return found, err
}

// Page implements items.Store.
func (s *store) Page(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error) {
	c := callOf(ctx)
	if c == nil {
		return s.Store.Page(ctx, t, req, consistent)
	}
	empty, canBeEmpty := s.emptyPage(ctx, c, t, req, consistent)
	paged := !query.Range{Lo: req.Lo, Hi: req.Hi}.Ends(req.Lo, false) // a Query for one key has no LastEvaluatedKey
	possible := slices.Concat(when(paged, ShortPage), when(paged && canBeEmpty, EmptyPage), when(!consistent, StaleRead))
	fault, err := c.chooseAndDelay(ctx, []*catalog.Table{t}, possible...)
	switch {
	case err != nil:
		return machine.Page{}, err
	case fault.Kind == Throttle:
		return machine.Page{}, s.throttled(throttle.Access{Table: t, Index: indexOf(t, &req)})
	case fault.Kind == ShortPage:
		return s.shortPage(ctx, t, req, consistent)
	case fault.Kind == EmptyPage:
		return empty, nil
	case fault.Kind == StaleRead:
		return s.stalePage(ctx, t, req, c.in, &fault)
	}
	return s.Store.Page(ctx, t, req, consistent)
}

// GetAll implements items.Store.
func (s *store) GetAll(ctx context.Context, keys []router.TableKey) ([]layout.Record, error) {
	if c := callOf(ctx); c != nil {
		tables := tablesOfKeys(keys)
		fault, err := s.before(ctx, c, tables, nil, Conflict)
		if err != nil {
			return nil, err
		}
		if fault.Kind == Conflict {
			return nil, cancellation(&fault.Rule, tables)
		}
	}
	return s.Store.GetAll(ctx, keys)
}

// Execute implements items.Store.
func (s *store) Execute(ctx context.Context, t *catalog.Table, cmd *command.Command) (command.Result, error) {
	c := callOf(ctx)
	if c == nil {
		return s.Store.Execute(ctx, t, cmd)
	}
	tables := []*catalog.Table{t}
	fault, err := s.before(ctx, c, tables, cmd, Conflict)
	if err != nil {
		return command.Result{}, err
	}
	if fault.Kind == Conflict {
		return command.Result{Err: errConflict}, nil
	}
	s.remember(ctx, c.in, router.TableCommand{Table: t, Command: cmd})
	res, err := s.Store.Execute(ctx, t, cmd)
	if err == nil && res.Err == nil {
		c.choose(tables, ErrorAfterWrite)
	}
	return res, err
}

// ExecuteAll implements items.Store.
func (s *store) ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome {
	c := callOf(ctx)
	if c == nil {
		return s.Store.ExecuteAll(ctx, cmds)
	}
	tables := tablesOfCommands(cmds)
	fault, err := s.before(ctx, c, tables, cmds[0].Command, when(len(cmds) > 1, Unprocessed)...)
	if err != nil {
		return slices.Repeat([]router.Outcome{{Err: err}}, len(cmds))
	}
	var left []int // descending
	if fault.Kind == Unprocessed {
		left, cmds = leftOut(&fault.Rule, tables), slices.Clone(cmds)
	}
	for _, i := range left {
		cmds = slices.Delete(cmds, i, i+1)
	}
	s.remember(ctx, c.in, cmds...)
	outcomes := s.Store.ExecuteAll(ctx, cmds)
	for _, i := range slices.Backward(left) {
		outcomes = slices.Insert(outcomes, i, router.Outcome{Err: errUnprocessed})
	}
	if !slices.ContainsFunc(outcomes, func(o router.Outcome) bool { return o.Err != nil || o.Result.Err != nil }) {
		c.choose(tables, ErrorAfterWrite)
	}
	return outcomes
}

// Transact implements items.Store.
func (s *store) Transact(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (command.Result, error) {
	c := callOf(ctx)
	if c == nil {
		return s.Store.Transact(ctx, cmds, token)
	}
	tables := tablesOfCommands(cmds)
	// A cancellation would deny that an earlier attempt has committed.
	cancelable := c.awaits(Conflict, tables...)
	if cancelable && token != nil {
		_, committed, err := s.Replay(ctx, cmds, token)
		cancelable = err == nil && !committed
	}
	fault, err := s.before(ctx, c, tables, cmds[0].Command, when(cancelable, Conflict)...)
	if err != nil {
		return command.Result{}, err
	}
	if fault.Kind == Conflict {
		return command.Result{}, cancellation(&fault.Rule, tables)
	}
	s.remember(ctx, c.in, cmds...)
	res, err := s.Store.Transact(ctx, cmds, token)
	if err == nil && res.Err == nil {
		c.choose(tables, ErrorAfterWrite)
	}
	return res, err
}

// cancellation is the error of a transaction whose first action that a rule applies to has a conflict.
func cancellation(r *Rule, tables []*catalog.Table) error {
	reasons, codes := slices.Repeat([]awsjson.Reason{{Code: "None"}}, len(tables)), slices.Repeat([]string{"None"}, len(tables))
	at := covered(r, tables)
	codes[at] = machine.CancellationCode(errConflict)
	reasons[at] = awsjson.Reason{Code: codes[at], Message: conflictText}
	x := awsjson.NewException("TransactionCanceledException",
		"Transaction cancelled, please refer cancellation reasons for specific reasons [%s]", strings.Join(codes, ", "))
	x.Reasons = reasons
	return x
}

func when(possible bool, kinds ...Kind) []Kind {
	if !possible {
		return nil
	}
	return kinds
}

func tablesOfKeys(keys []router.TableKey) []*catalog.Table {
	tables := make([]*catalog.Table, len(keys))
	for i, k := range keys {
		tables[i] = k.Table
	}
	return tables
}

func tablesOfCommands(cmds []router.TableCommand) []*catalog.Table {
	tables := make([]*catalog.Table, len(cmds))
	for i, c := range cmds {
		tables[i] = c.Table
	}
	return tables
}
