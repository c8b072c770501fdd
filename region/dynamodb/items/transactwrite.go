package items

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// maxToken is the maximum length of a ClientRequestToken.
const maxToken = 36

// writeAction is one write of a TransactWriteItems, or a check.
type writeAction struct {
	action
	// named counts the actions in this list element, which must have exactly one.
	named int
	cmd   *command.Command
}

type transactWriteRequest struct {
	actions                  []*writeAction
	token, capacity, metrics awsjson.Text
}

func readTransactWriteRequest(body []byte) (*transactWriteRequest, error) {
	in := new(transactWriteRequest)
	r := awsjson.NewReader(body)
	for r.Struct("TransactWriteItemsInput") {
		switch string(r.Name()) {
		case "TransactItems":
			for r.List() {
				if r.SkipSurplus(len(in.actions)) {
					continue
				}
				in.actions = append(in.actions, readWriteAction(r))
			}
		case "ClientRequestToken":
			in.token = r.Text()
		case "ReturnConsumedCapacity":
			in.capacity = r.Text()
		case "ReturnItemCollectionMetrics":
			in.metrics = r.Text()
		default:
			r.Skip()
		}
	}
	return in, r.End()
}

func readWriteAction(r *awsjson.Reader) *writeAction {
	w := new(writeAction)
	for r.Struct("TransactWriteItem") {
		name := string(r.Name())
		var member string
		var operation operation
		switch name {
		case "ConditionCheck":
			member, operation = "conditionCheck", deleteItem
		case "Put":
			member, operation = "put", putItem
		case "Delete":
			member, operation = "delete", deleteItem
		case "Update":
			member, operation = "update", updateItem
		default:
			r.Skip()
			continue
		}
		if r.Null() {
			continue
		}
		w.named++
		w.action = action{member: member}
		w.operation = operation
		w.read(r, name)
	}
	return w
}

// check is what DynamoDB checks before it looks at the actions one by one.
func (in *transactWriteRequest) check() error {
	var c validate.Set
	requireActions(&c, len(in.actions))
	c.Length(in.token, "clientRequestToken", 1, maxToken)
	c.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
	c.Enum(in.metrics, "returnItemCollectionMetrics", returnCollectionMetrics)
	for i, w := range in.actions {
		if w.named > 0 {
			w.require(&c, i+1)
		}
	}
	return c.Err()
}

// parse also builds the action's command, except for its key.
func (w *writeAction) parse() (err error) {
	switch {
	case w.named == 0:
		return awsjson.Validationf("Invalid Request: TransactWriteRequest should contain Delete or Put or Update request")
	case w.named > 1:
		return awsjson.Validationf("TransactItems can only contain one of Check, Put, Update or Delete")
	}
	w.cmd, err = w.command()
	if err == nil && w.member == "conditionCheck" {
		w.cmd.Kind = command.Check
	}
	return err
}

func (w *writeAction) locate() error {
	err := w.place(&w.target.Table, w.cmd)
	w.encoded = w.cmd.Key
	return err
}

func (a *apiCall) transactWriteItems(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	in, err := takeInput(r, readTransactWriteRequest)
	if err != nil {
		return dst, err
	}
	if err := in.check(); err != nil {
		return dst, err
	}
	if err := find(a.API, in.actions); err != nil {
		return dst, err
	}
	cmds := make([]router.TableCommand, len(in.actions))
	for i := range cmds {
		cmds[i] = router.TableCommand{Table: in.actions[i].target, Command: in.actions[i].cmd}
	}
	uses, err := a.transact(ctx, in, cmds)
	if err != nil {
		return dst, err
	}
	return a.transacted(in, uses, dst)
}

// transact executes the commands of a transaction, and returns its usage.
func (a *apiCall) transact(ctx context.Context, in *transactWriteRequest, cmds []router.TableCommand) ([]tableUse, error) {
	if err := checkPayload(cmds); err != nil {
		return nil, err
	}
	if err := a.reserveWrites(ctx, limits.MaxTransactSize, in.capacity, cmds...); err != nil {
		return nil, in.qualifyRefusal(err)
	}
	token := in.tokenOf(a.home.Member, cmds)
	counts := make([]*counted, len(cmds))
	xs := make([]throttle.Access, len(cmds))
	for i, c := range cmds {
		xs[i] = writeOf(c.Table, c.Command)
		if c.Command.Kind != command.Check {
			counts[i] = count(c.Table, c.Command, in.capacity)
		}
	}
	if !a.admitTransaction(xs) {
		res, err := a.replayOrReject(ctx, cmds, token, xs)
		if err != nil {
			return nil, in.qualifyRefusal(err)
		}
		return in.uses(&res, counts, true)
	}
	res, err := a.items.Transact(router.WithArrival(ctx, a.request.Arrived), cmds, token)
	repeated := token != nil && res.Err == nil && !res.Applied
	a.recordTransaction(xs, &res, err, repeated)
	switch {
	case err != nil:
		return nil, in.qualifyRefusal(budget.WriteError(err))
	case res.Err != nil && res.Err.Kind == storage.TransactionCanceled:
		return nil, canceled(res.Err, res.Results)
	case res.Err != nil:
		return nil, res.Err
	}
	return in.uses(&res, counts, repeated)
}

// replayOrReject responds to a transaction that was not admitted. If an earlier attempt has committed,
// and perhaps used up the capacity itself, a cancellation would tell the client that it had not.
func (a *apiCall) replayOrReject(ctx context.Context, cmds []router.TableCommand, token *command.Txn, xs []throttle.Access) (command.Result, error) {
	if token == nil {
		return command.Result{}, a.rejectTransaction(xs)
	}
	res, found, err := a.store.ReplayOrCancel(ctx, cmds, token)
	if err == nil && !found {
		return res, a.rejectTransaction(xs)
	}
	for i := range xs {
		xs[i].Violations = nil // it is not reported as throttled
	}
	a.recordTransaction(xs, &res, err, true)
	return res, err
}

// qualifyRefusal says that a refusal for overload or a full disk covers only this request. Canceling the token would
// take a write, which is what the node cannot afford.
func (in *transactWriteRequest) qualifyRefusal(err error) error {
	x := *awsjson.ExceptionOf(err)
	if !in.token.Set || x.Name != "ThrottlingException" && storage.KindOf(err) != storage.Full {
		return err
	}
	x.Message = strings.TrimSuffix(x.Message, ".") + ". Use the same ClientRequestToken, because an earlier request with it may take effect."
	return &x
}

// tokenOf is the request's token with a digest of what it asks for, nil if it has none.
func (in *transactWriteRequest) tokenOf(member string, cmds []router.TableCommand) *command.Txn {
	if !in.token.Set {
		return nil
	}
	token := []byte(in.token.Value)
	if member != "" { // this is longer than any token of the management account
		token = fmt.Appendf(nil, "%s:%.16x", member, sha256.Sum256(token))
	}
	return &command.Txn{Token: token, Digest: digestOf(cmds)}
}

// uses returns the transaction's consumed capacity and written keys, by table. A replay of a committed transaction
// has only read its items.
func (in *transactWriteRequest) uses(res *command.Result, counts []*counted, before bool) ([]tableUse, error) {
	var uses []tableUse
	for i, w := range in.actions {
		var use *tableUse
		uses, use = useOf(uses, &w.action)
		if before {
			use.units.split = "ReadCapacityUnits"
			use.units.table += 2 * readUnits(res.Results[i].NewSize, true)
			continue
		}
		u, err := counts[i].end(&res.Results[i])
		if err != nil {
			return nil, err
		}
		u.table *= 2 // to prepare and to commit
		use.units.split = "WriteCapacityUnits"
		use.units.add(u)
		if w.cmd.Kind != command.Check {
			use.keys = append(use.keys, w.encoded)
		}
	}
	return uses, nil
}

// transacted writes the response.
func (a *API) transacted(in *transactWriteRequest, uses []tableUse, dst []byte) ([]byte, error) {
	w := writer{b: dst}
	w.begin()
	w.consumedByTable(in.capacity, len(uses), func(i int) (string, units) { return uses[i].name, uses[i].units })
	open := false
	for _, use := range uses {
		if !collections(in.metrics, use.table) || len(use.keys) == 0 {
			continue
		}
		if !open {
			w.member("ItemCollectionMetrics")
			w.begin()
			open = true
		}
		w.table(use.name)
		if err := a.collectionsOfKeys(&w, use.table, use.keys); err != nil {
			return dst, err
		}
	}
	if open {
		w.end()
	}
	w.end()
	return w.b, nil
}
