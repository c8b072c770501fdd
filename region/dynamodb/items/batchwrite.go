package items

import (
	"context"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// maxBatchWrites is how many writes a BatchWriteItem may have.
const maxBatchWrites = 25

// batchWrite is one write of a BatchWriteItem.
type batchWrite struct {
	put, delete request.Attributes
	// raw is the write as it came, for UnprocessedItems.
	raw []byte
}

// batchWriteTable is the writes to one table.
type batchWriteTable struct {
	name   string
	writes []batchWrite
	// table is what the name stands for, once that is known.
	table *catalog.Table
}

type batchWriteRequest struct {
	tables            []batchWriteTable
	capacity, metrics awsjson.Text
}

func readBatchWriteRequest(body []byte) (*batchWriteRequest, error) {
	in := new(batchWriteRequest)
	r := awsjson.NewReader(body)
	r.UseOlderWords()
	for r.Struct("BatchWriteItemInput") {
		switch string(r.Name()) {
		case "RequestItems":
			for r.ListMap("WriteRequest") {
				if r.SkipSurplus(len(in.tables)) {
					continue
				}
				in.add(readBatchWriteTable(r))
			}
		case "ReturnConsumedCapacity":
			in.capacity = r.Text()
		case "ReturnItemCollectionMetrics":
			in.metrics = r.Text()
		default:
			r.Skip()
		}
	}
	slices.SortFunc(in.tables, func(a, b batchWriteTable) int { return strings.Compare(a.name, b.name) })
	return in, r.End()
}

// add adds the writes to a table. Of a member that is there twice the last counts.
func (in *batchWriteRequest) add(t batchWriteTable) {
	for i := range in.tables {
		if in.tables[i].name == t.name {
			in.tables[i] = t
			return
		}
	}
	in.tables = append(in.tables, t)
}

func readBatchWriteTable(r *awsjson.Reader) batchWriteTable {
	t := batchWriteTable{name: string(r.Name())}
	for r.List() {
		if r.SkipSurplus(len(t.writes)) {
			continue
		}
		t.writes = append(t.writes, readBatchWrite(r))
	}
	return t
}

func readBatchWrite(r *awsjson.Reader) batchWrite {
	var w batchWrite
	start := r.Mark()
	for r.Struct("WriteRequest") {
		switch string(r.Name()) {
		case "PutRequest":
			for r.Struct("PutRequest") {
				if string(r.Name()) == "Item" {
					w.put = request.ReadAttributes(r)
				} else {
					r.Skip()
				}
			}
		case "DeleteRequest":
			for r.Struct("DeleteRequest") {
				if string(r.Name()) == "Key" {
					w.delete = request.ReadAttributes(r)
				} else {
					r.Skip()
				}
			}
		default:
			r.Skip()
		}
	}
	w.raw = r.Since(start)
	return w
}

// check is what DynamoDB checks before it looks for the tables.
func (in *batchWriteRequest) check() error {
	var c validate.Set
	if len(in.tables) == 0 {
		return awsjson.Validationf("The requestItems parameter is required for BatchWriteItem")
	}
	c.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
	c.Enum(in.metrics, "returnItemCollectionMetrics", returnCollectionMetrics)
	if err := c.Err(); err != nil {
		return err
	}
	total := 0
	for _, t := range in.tables {
		total += len(t.writes)
		switch {
		case !tableNameFits(t.name):
			c.Require(false, "requestItems", validate.Quoted(in.told()), tableNameRule)
		case len(t.writes) < 1 || len(t.writes) > maxBatchWrites:
			c.Require(false, "requestItems", validate.Quoted(in.told()),
				"Map value must satisfy constraint: [Member must have length less than or equal to 25, Member must have length greater than or equal to 1]")
		default:
			continue
		}
		break // the error repeats the whole map
	}
	if err := c.Err(); err != nil {
		return err
	}
	if total > maxBatchWrites {
		return awsjson.Validationf("Too many items requested for the BatchWriteItem call")
	}
	for _, t := range in.tables {
		for _, w := range t.writes {
			if err := w.check(); err != nil {
				return err
			}
		}
	}
	return nil
}

// tableNameFits reports whether a key of RequestItems can be the name of a table.
func tableNameFits(name string) bool {
	name = validate.TableName(name)
	return validate.IsName(name) && len(name) >= validate.MinName && len(name) <= validate.MaxName
}

const tableNameRule = "Map keys must satisfy constraint: [Member must have length less than or equal to 255, " +
	"Member must have length greater than or equal to 3, Member must satisfy regular expression pattern: [a-zA-Z0-9_.-]+]"

func (w *batchWrite) check() error {
	if w.put.Set == w.delete.Set {
		return awsjson.Validationf("Supplied AttributeValue has more than one datatypes set, must contain exactly one of the supported datatypes")
	}
	if w.delete.Set {
		return w.delete.Invalid
	}
	if w.put.Invalid != nil {
		return w.put.Invalid
	}
	size, err := w.put.Item.Size()
	if err == nil && size > item.MaxSize {
		err = item.TooLarge()
	}
	return err
}

// batchCommands finds the tables and makes the commands, in the order of the
// request.
func (a *API) batchCommands(in *batchWriteRequest) ([]router.TableCommand, error) {
	var cmds []router.TableCommand
	seen := map[string]bool{}
	for i := range in.tables {
		part := &in.tables[i]
		var err error
		if part.table, err = a.table(part.name); err != nil {
			return nil, err
		}
		for _, w := range part.writes {
			cmd, err := w.command(a.store, part.table)
			if err != nil {
				return nil, err
			}
			id := part.table.ID + "/" + string(cmd.Key)
			if seen[id] {
				return nil, awsjson.Validationf("Provided list of item keys contains duplicates")
			}
			seen[id] = true
			cmds = append(cmds, router.TableCommand{Table: part.table, Command: cmd})
		}
	}
	return cmds, nil
}

func (w *batchWrite) command(store Store, t *catalog.Table) (*command.Command, error) {
	if w.delete.Set {
		key, err := request.Key(&t.Table, w.delete.Item)
		return &command.Command{Kind: command.Delete, Key: key}, err
	}
	if err := indexable(&t.Table, w.put.Item); err != nil {
		return nil, err
	}
	if err := checkVectors(t, w.put.Item); err != nil {
		return nil, err
	}
	key, err := request.BatchItemKey(&t.Table, w.put.Item)
	return &command.Command{Kind: command.Put, Key: key, Item: w.put.Item}, err
}

func (a *apiCall) batchWriteItem(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	in, err := takeInput(r, readBatchWriteRequest)
	if err != nil {
		return dst, err
	}
	if err := in.check(); err != nil {
		return dst, err
	}
	cmds, err := a.batchCommands(in)
	if err != nil {
		return dst, err
	}
	if err := a.reserveWrites(ctx, len(cmds)*item.MaxSize, in.capacity, cmds...); err != nil {
		return dst, err
	}
	counts := make([]*counted, len(cmds))
	for i, c := range cmds {
		counts[i] = count(c.Table, c.Command, in.capacity)
	}
	outcomes, err := a.executeAll(ctx, cmds)
	if err != nil {
		return dst, err
	}
	unprocessed := make([]bool, len(outcomes))
	left := 0
	var failure error // of a write that was admitted
	for i, out := range outcomes {
		err := out.Err
		if err == nil && out.Result.Err != nil {
			err = out.Result.Err
		}
		if err == nil {
			continue
		}
		if !canRetry(err) {
			return dst, err
		}
		// Other errors say that nothing was written, so an unknown outcome takes precedence.
		if err != errThrottled && (failure == nil || outcomeUnknown(err)) {
			failure = budget.WriteError(err)
		}
		unprocessed[i] = true
		left++
	}
	if left == len(outcomes) {
		return dst, failure
	}
	w := writer{b: dst}
	w.begin()
	if err := in.written(&w, outcomes, unprocessed, counts); err != nil {
		return dst, err
	}
	if err := a.collectionsOf(&w, in, cmds, unprocessed); err != nil {
		return dst, err
	}
	w.end()
	return w.b, nil
}

// errThrottled is the outcome of a part of a batch that was not admitted.
var errThrottled = storage.Errorf(storage.Throttled, "throttled")

// executeAll carries out the commands of a batch that are admitted. It fails if none is.
func (a *apiCall) executeAll(ctx context.Context, cmds []router.TableCommand) ([]router.Outcome, error) {
	xs := make([]throttle.Access, len(cmds))
	admitted := make([]router.TableCommand, 0, len(cmds))
	for i, c := range cmds {
		xs[i] = writeOf(c.Table, c.Command)
		if a.admitted(&xs[i]) {
			admitted = append(admitted, c)
		}
	}
	if len(admitted) == 0 {
		return nil, xs[0].Exception(a.ARNPrefix)
	}
	outcomes := a.items.ExecuteAll(ctx, admitted)
	for i := range xs {
		if xs[i].Rejected {
			outcomes = slices.Insert(outcomes, i, router.Outcome{Err: errThrottled})
		} else {
			a.recordWrite(&xs[i], &outcomes[i].Result, outcomes[i].Err)
		}
	}
	return outcomes, nil
}

// collectionsOf writes the metrics of the item collections that a batch has written to,
// each once, if the request asks for them.
func (a *API) collectionsOf(w *writer, in *batchWriteRequest, cmds []router.TableCommand, unprocessed []bool) error {
	open, at := false, 0
	for _, t := range in.tables {
		written := cmds[at : at+len(t.writes)]
		failed := unprocessed[at : at+len(t.writes)]
		at += len(t.writes)
		if !collections(in.metrics, t.table) {
			continue
		}
		if !open {
			w.member("ItemCollectionMetrics")
			w.begin()
			open = true
		}
		var keys [][]byte
		for i, c := range written {
			if !failed[i] {
				keys = append(keys, c.Command.Key)
			}
		}
		w.table(t.name)
		if err := a.collectionsOfKeys(w, t.table, keys); err != nil {
			return err
		}
	}
	if open {
		w.end()
	}
	return nil
}

// canRetry reports whether a batch hands its part back as unprocessed: putting
// or deleting an item twice is the same as once.
func canRetry(err error) bool {
	switch storage.KindOf(err) {
	case storage.Unavailable, storage.NotLeader, storage.WrongPartition, storage.Throttled, storage.TransactionConflict:
		return true
	default:
		return outcomeUnknown(err)
	}
}

// outcomeUnknown reports whether a write may have taken effect. It is stale if so many others have
// overtaken it in a busy partition that an earlier attempt would have been forgotten.
func outcomeUnknown(err error) bool {
	kind := storage.KindOf(err)
	return kind == storage.Ambiguous || kind == storage.StaleRequest
}

func (in *batchWriteRequest) written(w *writer, outcomes []router.Outcome, unprocessed []bool, counts []*counted) error {
	w.member("UnprocessedItems")
	w.begin()
	consumed := make([]units, len(in.tables))
	at := 0
	for i, t := range in.tables {
		open := false
		for _, write := range t.writes {
			if out := outcomes[at]; unprocessed[at] {
				if !open {
					w.table(t.name)
					w.b = append(w.b, '[')
					open = true
				} else {
					w.b = append(w.b, ',')
				}
				w.b = append(w.b, write.raw...)
			} else {
				u, err := counts[at].end(&out.Result)
				if err != nil {
					return err
				}
				consumed[i].add(u)
			}
			at++
		}
		if open {
			w.b = append(w.b, ']')
		}
	}
	w.end()
	w.consumedByTable(in.capacity, len(in.tables), func(i int) (string, units) { return in.tables[i].name, consumed[i] })
	return nil
}
