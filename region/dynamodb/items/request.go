package items

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
)

// itemRequest is a request of PutItem, GetItem, UpdateItem or DeleteItem. Each
// has some of the members.
type itemRequest struct {
	operation  operation
	table      awsjson.Text
	item, key  request.Attributes
	consistent awsjson.Flag

	request.Expressions
	request.Legacy

	returnValues, returnOnFailure awsjson.Text
	capacity, metrics             awsjson.Text
}

// operation is which of the operations a request is of.
type operation uint8

const (
	getItem operation = iota
	putItem
	updateItem
	deleteItem
)

var inputs = [...]string{getItem: "GetItemInput", putItem: "PutItemInput", updateItem: "UpdateItemInput", deleteItem: "DeleteItemInput"}

func takeItemRequest(r *awsjson.Request, o operation) (*itemRequest, error) {
	return takeInput(r, func(body []byte) (*itemRequest, error) { return readItemRequest(body, o) })
}

func readItemRequest(body []byte, o operation) (*itemRequest, error) {
	in := &itemRequest{operation: o}
	r := awsjson.NewReader(body)
	for r.Struct(inputs[o]) {
		switch string(r.Name()) {
		case "TableName":
			in.table = r.Text()
		case "Item":
			in.item = request.ReadAttributes(r)
		case "Key":
			in.key = request.ReadAttributes(r)
		case "ConsistentRead":
			in.consistent = r.Flag()
		case "ReturnValues":
			in.returnValues = r.Text()
		case "ReturnValuesOnConditionCheckFailure":
			in.returnOnFailure = r.Text()
		case "ReturnConsumedCapacity":
			in.capacity = r.Text()
		case "ReturnItemCollectionMetrics":
			in.metrics = r.Text()
		default:
			if !in.Expressions.Read(r) && !in.Legacy.Read(r) {
				r.Skip()
			}
		}
	}
	switch {
	case r.Deep():
		in.Words = request.Older
	case o == getItem:
		in.Words = request.Bare
	}
	return in, r.End()
}

// check is what DynamoDB checks first: that the members are as its model says.
func (in *itemRequest) check() error {
	subject := in.key.Set
	if in.operation == putItem {
		subject = in.item.Set
	}
	var c validate.Set
	if !in.table.Set || !subject || in.Words == request.Older {
		in.Words = request.Older
		in.requireOlder(&c, subject)
		return c.Err()
	}
	if in.table.Value == "" {
		return emptyTableName(&c)
	}
	if in.operation == updateItem {
		return in.checkUpdate()
	}
	c.ItemTable(in.table)
	c.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
	if in.operation != getItem {
		c.EnumUnnamed(in.returnValues, returnValues, returnValuesTold)
		c.Enum(in.metrics, "returnItemCollectionMetrics", returnCollectionMetrics)
		c.Enum(in.returnOnFailure, "returnValuesOnConditionCheckFailure", returnOnFailure)
	}
	if in.operation == deleteItem && slices.Contains(returnValues, in.returnValues.Value) && !returnsOld(in.returnValues) {
		c.Note(onlyOld)
	}
	in.Legacy.Require(&c, in.Words)
	return c.Err()
}

// emptyTableName refuses the empty name, of which DynamoDB speaks in other words.
func emptyTableName(c *validate.Set) error {
	c.RequireUnshown(false, "TableName", "Member must have length greater than or equal to 1")
	return c.Err()
}

// checkUpdate is check for an UpdateItem, which tells one fault at a time, some of
// them without the envelope.
func (in *itemRequest) checkUpdate() error {
	var name, values, onFailure, metrics, capacity, rest validate.Set
	table := in.table
	table.Value = validate.TableName(table.Value)
	name.Name(table, "tableName")
	values.EnumUnnamed(in.returnValues, returnValues, updateReturnsTold)
	onFailure.Enum(in.returnOnFailure, "returnValuesOnConditionCheckFailure", returnOnFailure)
	metrics.Enum(in.metrics, "returnItemCollectionMetrics", returnCollectionMetrics)
	capacity.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
	in.Legacy.Require(&rest, in.Words)
	for _, c := range []struct {
		*validate.Set
		bare bool
	}{{&name, false}, {&values, false}, {&onFailure, true}, {&metrics, false}, {&capacity, true}, {&rest, false}} {
		switch err := c.Err(); {
		case err == nil:
		case c.bare:
			in.Words = request.Bare
			return c.First()
		default:
			return err
		}
	}
	return nil
}

// requireOlder is the same in the older words, all of it together. UpdateItem begins
// with what the other writes tell late.
func (in *itemRequest) requireOlder(c *validate.Set, subject bool) {
	named := func() {
		c.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
		c.OlderTable(in.table)
	}
	if in.operation == getItem {
		named()
		in.Legacy.Require(c, request.Older)
		c.Present(subject, "key")
		return
	}
	if in.operation == updateItem {
		named()
	}
	c.Enum(in.returnValues, "returnValues", returnValues)
	in.Legacy.Require(c, request.Older)
	if in.operation == putItem {
		c.Present(subject, "item")
	}
	c.Enum(in.returnOnFailure, "returnValuesOnConditionCheckFailure", returnOnFailure)
	if in.operation != updateItem {
		named()
	}
	c.Enum(in.metrics, "returnItemCollectionMetrics", returnCollectionMetrics)
	if in.operation != putItem {
		c.Present(subject, "key")
	}
}

var errNoTable = storage.Errorf(storage.ResourceNotFound, "Requested resource not found")

// table finds the table that an operation on items names.
func (a *API) table(name string) (*catalog.Table, error) { return a.tableWithIndex(name, "") }

// tableWithIndex is table for a request that may name an index. Another node may already have
// reported that index as ACTIVE, so a cached record cannot refuse it.
func (a *API) tableWithIndex(name, index string) (*catalog.Table, error) {
	name, err := a.home.Reach(name)
	if err != nil {
		return nil, err
	}
	if t := a.store.ServingItems(name, a.Region); t != nil && (index == "" || hasBuilt(t, index)) {
		return a.checked(t)
	}
	t, err := a.store.Lookup(name)
	if err == nil && index != "" && !hasBuilt(t, index) {
		t, err = a.confirmIndex(t, index)
	}
	for err == nil && a.activating(t) && a.activations.recent(t.ID) {
		time.Sleep(activationPoll)
		t, err = a.store.Lookup(name)
	}
	switch {
	case storage.KindOf(err) == storage.ResourceNotFound:
		return nil, errNoTable
	case err != nil:
		return nil, err
	case t.Status == catalog.Creating:
		return nil, a.incomplete(t)
	case t.Status == catalog.Deleting || t.Closed(a.Region):
		return nil, errNoTable
	}
	return a.checked(t)
}

// incomplete returns the error for a CREATING table. Only a caller who may use the table learns that it has lost data.
func (a *API) incomplete(t *catalog.Table) error {
	if err := a.store.RefillError(t); err != nil {
		return cmp.Or(a.tableCheck.Use(t), err)
	}
	return errNoTable
}

// checked returns a table unless its policy refuses the request.
func (a *API) checked(t *catalog.Table) (*catalog.Table, error) {
	if err := a.tableCheck.Use(t); err != nil {
		return nil, err
	}
	return t, nil
}

// confirmIndex looks a table up again, because its record lacks an index or shows it as incomplete.
func (a *API) confirmIndex(t *catalog.Table, index string) (*catalog.Table, error) {
	if err := a.store.RefreshTable(t); err != nil {
		return nil, storage.Errorf(storage.Unavailable, "cannot determine whether table %s has index %s: %w", t.Name, index, err)
	}
	return a.store.Lookup(t.Name)
}

func hasBuilt(t *catalog.Table, index string) bool {
	x, v := t.Index(index), t.VectorIndex(index)
	return x != nil && !x.Building || v != nil && !v.Building
}

// Requests wait for a table during activationWait after the first of them has found it activating.
// Later ones fail at once, because building a vector index or a partition without a leader can
// prolong that state indefinitely. After activationMemory, the table may be in its next backfill.
const (
	activationWait   = 2 * time.Second
	activationPoll   = 50 * time.Millisecond
	activationMemory = time.Minute
)

// activations records when tables were first found activating.
type activations struct {
	mu    sync.Mutex
	since map[string]time.Time
}

// recent reports whether requests should still wait for an activating table.
func (s *activations) recent(tableID string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.since, func(_ string, since time.Time) bool { return time.Since(since) > activationMemory })
	if s.since == nil {
		s.since = make(map[string]time.Time)
	}
	if _, ok := s.since[tableID]; !ok {
		s.since[tableID] = time.Now()
	}
	return time.Since(s.since[tableID]) < activationWait
}

// activating reports whether other regions may already list this replica as ACTIVE, although its
// table is still CREATING. The two change in separate catalog updates.
func (a *API) activating(t *catalog.Table) bool {
	return t.Status == catalog.Creating && t.Global != nil && len(t.Global.Others(a.Region)) > 0 && t.Global.Settled(a.Region)
}

// execute carries out a write that was admitted. Its error is the partition's, too.
func (a *apiCall) execute(ctx context.Context, x *throttle.Access) (command.Result, error) {
	res, err := a.items.Execute(ctx, x.Table, x.Command)
	a.recordWrite(x, &res, err)
	if err == nil && res.Err != nil {
		return res, res.Err
	}
	return res, budget.WriteError(err)
}

// The enumerations of the item operations, in DynamoDB's order.
var (
	returnConsumedCapacity  = []string{"INDEXES", "TOTAL", "NONE"}
	returnCollectionMetrics = []string{"SIZE", "NONE"}
	returnValues            = []string{"ALL_NEW", "UPDATED_OLD", "ALL_OLD", "NONE", "UPDATED_NEW"}
	returnOnFailure         = []string{"ALL_OLD", "NONE"}
	// returnValuesTold is returnValues as the newer words list it, with the
	// service's own slip, which UpdateItem has lost.
	returnValuesTold  = []string{"ALL_OLD", "UPDATED_OLD", "ALL_NEW", "UPDATE_NEW", "NONE"}
	updateReturnsTold = []string{"ALL_OLD", "UPDATED_OLD", "ALL_NEW", "UPDATED_NEW", "NONE"}
	selects           = []string{"SPECIFIC_ATTRIBUTES", "COUNT", "ALL_ATTRIBUTES", "ALL_PROJECTED_ATTRIBUTES"}
)

// parseCondition makes the condition of a write, if it has one.
func (in *itemRequest) parseCondition(cmd *command.Command, b *expr.Bindings) (err error) {
	switch {
	case in.Condition.Set:
		cmd.Condition, err = expr.ParseCondition(in.Condition.Value, b)
	case in.Expected != nil:
		cmd.Condition, err = in.ExpectedCondition()
	}
	if err != nil {
		return err
	}
	return b.Unused()
}
