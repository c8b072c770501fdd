package items

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage/expr/partiql"
)

// An ExecuteTransaction is executed as a TransactGetItems or TransactWriteItems whose actions are its statements.

type executeTransactionRequest struct {
	statements      []*statement
	token, capacity awsjson.Text
}

func readExecuteTransactionRequest(body []byte) (*executeTransactionRequest, error) {
	in := new(executeTransactionRequest)
	r := awsjson.NewReader(body)
	r.UseOlderWords()
	for r.Struct("ExecuteTransactionInput") {
		switch string(r.Name()) {
		case "TransactStatements":
			for r.List() {
				if r.SkipSurplus(len(in.statements)) {
					continue
				}
				s := new(statement)
				for r.Struct("ParameterizedStatement") {
					if string(r.Name()) == "ConsistentRead" || !s.read(r) {
						r.Skip()
					}
				}
				in.statements = append(in.statements, s)
			}
		case "ClientRequestToken":
			in.token = r.Text()
		case "ReturnConsumedCapacity":
			in.capacity = r.Text()
		default:
			r.Skip()
		}
	}
	return in, r.End()
}

// memberAt is how errors name the members of the i-th element of a list.
func memberAt(list string, i int) string { return list + "." + strconv.Itoa(i+1) + ".member." }

// requireStatements records a violation if a list has too few or too many statements.
func requireStatements(c *validate.Set, n int, member string, most int) {
	c.RequireUnshown(n > 0, member, "Member must have length greater than or equal to 1")
	c.RequireUnshown(n <= most, member, "Member must have length less than or equal to "+strconv.Itoa(most))
}

func (in *executeTransactionRequest) check() error {
	var c validate.Set
	requireStatements(&c, len(in.statements), "transactStatements", maxActions)
	for i, s := range in.statements {
		s.require(&c, memberAt("transactStatements", i))
	}
	c.Length(in.token, "clientRequestToken", 1, maxToken)
	c.Enum(in.capacity, "returnConsumedCapacity", returnConsumedCapacity)
	return c.Err()
}

func (a *apiCall) executeTransaction(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	in, err := readExecuteTransactionRequest(r.Body)
	if err != nil {
		return dst, err
	}
	if err := in.check(); err != nil {
		return dst, err
	}
	reads := 0
	for i, s := range in.statements {
		if err := s.parseAction(); err != nil {
			return dst, inStatement(i, err)
		}
		a.noteVerb(s)
		if s.Verb == partiql.Select {
			reads++
		}
	}
	switch reads {
	case 0:
		return a.transactStatements(ctx, in, dst)
	case len(in.statements):
		return a.transactSelects(ctx, in, dst)
	}
	return dst, awsjson.Validationf("A transaction cannot contain both read and write statements")
}

// inStatement adds the position of an invalid statement to its error.
func inStatement(i int, err error) error {
	if x := awsjson.ExceptionOf(err); x.Name == "ValidationException" {
		return awsjson.Validationf("Validation failed in TransactStatements[%d]: %s", i, x.Message)
	}
	return err
}

// parseAction is like parse, but also rejects statements that a transaction does not allow.
func (s *statement) parseAction() error {
	if err := s.parse(); err != nil {
		return err
	}
	switch {
	case s.HasIndex && (s.Verb == partiql.Select || s.Verb == partiql.Exists):
		return awsjson.Validationf("Reads on indices are not supported within transactions.")
	case s.Returning != "":
		return awsjson.Validationf("RETURNING is not supported within transactions.")
	}
	return nil
}

// action returns the transaction action for s on its table.
func (s *statement) action(key []byte) action {
	return action{itemRequest: itemRequest{table: awsjson.Text{Set: true, Value: s.Table}}, target: s.view.table, encoded: key}
}

// refuse records err as the action's cancellation reason if it is a schemaError. Any other
// error fails the whole request, and is returned.
func (a *action) refuse(err error) error {
	var mismatch *schemaError
	if !errors.As(err, &mismatch) {
		return err
	}
	a.refused = awsjson.Validationf("%s", mismatch.reason)
	return nil
}

// transactSelects carries out a transaction that reads.
func (a *apiCall) transactSelects(ctx context.Context, in *executeTransactionRequest, dst []byte) ([]byte, error) {
	get := &transactGetRequest{capacity: in.capacity}
	keys := make([]router.TableKey, len(in.statements))
	for i, s := range in.statements {
		if err := s.locate(a.API); err != nil {
			return dst, inStatement(i, err)
		}
		key, projection, err := s.single("Select statements within ExecuteTransaction must specify the primary key in the where clause.")
		g := &getAction{action: s.action(key), projection: projection}
		if err := g.refuse(err); err != nil {
			return dst, inStatement(i, err)
		}
		get.gets = append(get.gets, g)
		keys[i] = router.TableKey{Table: s.view.table, Key: key}
	}
	if err := cmp.Or(refusals(get.gets), distinctItems(get.gets)); err != nil {
		return dst, err
	}
	found, err := a.getSnapshot(ctx, keys)
	if err != nil {
		return dst, err
	}
	for i, s := range in.statements {
		if !found[i].Exists {
			continue
		}
		if found[i].Item, err = s.shown(found[i].Item, get.gets[i].projection); err != nil {
			return dst, err
		}
		found[i].Exists = found[i].Item != nil
		get.gets[i].projection = nil // already applied
	}
	return get.appendResponse(dst, found)
}

// transactStatements carries out a transaction that writes.
func (a *apiCall) transactStatements(ctx context.Context, in *executeTransactionRequest, dst []byte) ([]byte, error) {
	write := &transactWriteRequest{token: in.token, capacity: in.capacity}
	cmds := make([]router.TableCommand, len(in.statements))
	for i, s := range in.statements {
		if err := s.locate(a.API); err != nil {
			return dst, inStatement(i, err)
		}
		cmd, err := s.command()
		w := &writeAction{action: s.action(nil), cmd: cmd}
		if err == nil {
			w.encoded = cmd.Key
		} else if err := w.refuse(err); err != nil {
			return dst, inStatement(i, err)
		}
		write.actions = append(write.actions, w)
		cmds[i] = router.TableCommand{Table: s.view.table, Command: cmd}
	}
	if err := cmp.Or(refusals(write.actions), distinctItems(write.actions)); err != nil {
		return dst, err
	}
	uses, err := a.transact(ctx, write, cmds)
	if err != nil {
		return dst, in.duplicates(err)
	}
	w := writer{b: dst}
	w.begin()
	w.consumedByTable(in.capacity, len(uses), func(i int) (string, units) { return uses[i].name, uses[i].units })
	w.member("Responses")
	w.b = append(w.b, "[]"...)
	w.end()
	return w.b, nil
}

// duplicates corrects the cancellation reason of each INSERT whose item already existed.
func (in *executeTransactionRequest) duplicates(err error) error {
	x := awsjson.ExceptionOf(err)
	if x.Name != "TransactionCanceledException" || len(x.Reasons) != len(in.statements) {
		return err
	}
	codes := make([]string, len(x.Reasons))
	for i := range x.Reasons {
		reason := &x.Reasons[i]
		if in.statements[i].Verb == partiql.Insert && reason.Code == "ConditionalCheckFailed" {
			reason.Code, reason.Message = "DuplicateItem", duplicateItem
		}
		codes[i] = reason.Code
	}
	if slices.Contains(codes, "DuplicateItem") {
		text, _, _ := strings.Cut(x.Message, "[")
		x.Message = text + "[" + strings.Join(codes, ", ") + "]"
	}
	return x
}
