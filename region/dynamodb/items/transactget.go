package items

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// getAction is one Get of a TransactGetItems.
type getAction struct {
	action
	projection *expr.Projection
}

type transactGetRequest struct {
	gets     []*getAction
	capacity awsjson.Text
}

func readTransactGetRequest(body []byte) (*transactGetRequest, error) {
	in := new(transactGetRequest)
	r := awsjson.NewReader(body)
	for r.Struct("TransactGetItemsInput") {
		switch string(r.Name()) {
		case "TransactItems":
			for r.List() {
				if r.SkipSurplus(len(in.gets)) {
					continue
				}
				in.gets = append(in.gets, readGetAction(r))
			}
		case "ReturnConsumedCapacity":
			in.capacity = r.Text()
		default:
			r.Skip()
		}
	}
	return in, r.End()
}

func readGetAction(r *awsjson.Reader) *getAction {
	g := &getAction{action: action{member: "get"}}
	g.operation = getItem
	for r.Struct("TransactGetItem") {
		if string(r.Name()) == "Get" {
			g.read(r, "Get")
		} else {
			r.Skip()
		}
	}
	return g
}

// check is what DynamoDB checks before it looks at the keys one by one.
func (in *transactGetRequest) check() error {
	var c validate.Set
	requireActions(&c, len(in.gets))
	c.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
	for i, g := range in.gets {
		g.require(&c, i+1)
	}
	return c.Err()
}

func (g *getAction) parse() (err error) {
	g.projection, err = g.get()
	return err
}

func (g *getAction) locate() (err error) {
	if g.encoded, err = request.Key(&g.target.Table, g.key.Item); err != nil {
		return err
	}
	return keysWhole(view{table: g.target}, g.projection.Paths())
}

func (a *apiCall) transactGetItems(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	in, err := readTransactGetRequest(r.Body)
	if err != nil {
		return dst, err
	}
	if err := in.check(); err != nil {
		return dst, err
	}
	if err := find(a.API, in.gets); err != nil {
		return dst, err
	}
	keys := make([]router.TableKey, len(in.gets))
	for i, g := range in.gets {
		keys[i] = router.TableKey{Table: g.target, Key: g.encoded}
	}
	found, err := a.getSnapshot(ctx, keys)
	if err != nil {
		return dst, err
	}
	return in.appendResponse(dst, found)
}

// getSnapshot reads the items of a transaction.
func (a *apiCall) getSnapshot(ctx context.Context, keys []router.TableKey) ([]layout.Record, error) {
	for _, k := range keys {
		a.plan(k.Table, nil)
	}
	if err := a.enter(); err != nil {
		return nil, err
	}
	xs := make([]throttle.Access, len(keys))
	for i, k := range keys {
		xs[i] = readOf(k.Table, k.Key, true)
	}
	if !a.admitTransaction(xs) {
		return nil, a.rejectTransaction(xs)
	}
	found, err := a.getAtomically(ctx, keys)
	for i := range xs {
		if err != nil {
			a.recordFailure(&xs[i], err)
		} else {
			a.recordRead(&xs[i], found[i].Size, transactional*readUnits(found[i].Size, true))
		}
	}
	if storage.KindOf(err) == storage.TransactionConflict {
		return nil, conflict(len(keys))
	}
	return found, err
}

// conflict returns the cancellation for a read whose items keep changing.
func conflict(items int) error {
	results := make([]command.Result, items)
	for i := range results {
		results[i].Err = machine.Conflict()
	}
	return canceled(machine.Cancel(results), results)
}

func (in *transactGetRequest) appendResponse(dst []byte, found []layout.Record) ([]byte, error) {
	var uses []tableUse
	size := 0
	for i, g := range in.gets {
		if g.projection == nil {
			size += len(found[i].Item)
		}
	}
	w := writer{b: growFor(dst, size)}
	w.begin()
	w.member("Responses")
	w.b = append(w.b, '[')
	for i, g := range in.gets {
		var use *tableUse
		uses, use = useOf(uses, &g.action)
		use.units.split = "ReadCapacityUnits"
		use.units.table += 2 * readUnits(found[i].Size, true)
		if i > 0 {
			w.b = append(w.b, ',')
		}
		w.begin()
		if it := found[i].Item; found[i].Exists {
			if g.projection != nil {
				var err error
				if it, err = g.projection.Apply(it); err != nil {
					return dst, err
				}
			}
			w.item("Item", it)
		}
		w.end()
	}
	w.b = append(w.b, ']')
	w.consumedByTable(in.capacity, len(uses), func(i int) (string, units) { return uses[i].name, uses[i].units })
	w.end()
	return w.b, nil
}
