package items

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// maxActions is how many items a transaction may have.
const maxActions = limits.MaxTransactItems

// action is a transaction's operation on one item. It has the members of the corresponding single-item operation,
// except the legacy ones.
type action struct {
	itemRequest
	// member is the action's name in error messages.
	member string

	// target and encoded are the table and the item's key, once they are known.
	target  *catalog.Table
	encoded []byte
	// refused is an error that does not depend on the stored item. It cancels the transaction.
	refused error
}

// read reads an action's members.
func (a *action) read(r *awsjson.Reader, class string) {
	a.Words = request.Bare
	for r.Struct(class) {
		switch string(r.Name()) {
		case "TableName":
			a.table = r.Text()
		case "Item":
			a.item = request.ReadAttributes(r)
		case "Key":
			a.key = request.ReadAttributes(r)
		case "ReturnValuesOnConditionCheckFailure":
			a.returnOnFailure = r.Text()
		default:
			if !a.Expressions.Read(r) {
				r.Skip()
			}
		}
	}
}

// require records the n-th action's violations of the API model's constraints.
func (a *action) require(c *validate.Set, n int) {
	subject := cmp.Or(a.key.Set, a.item.Set)
	expression, has := a.expression()
	if tableNameFits(a.table.Value) && subject && has && !a.returnOnFailure.Set {
		return
	}
	at := "transactItems." + strconv.Itoa(n) + ".member." + a.member + "."
	table := a.table
	table.Value = validate.TableName(table.Value)
	c.Present(table.Set, at+"tableName")
	c.Name(table, at+"tableName")
	if a.operation == putItem {
		c.Present(subject, at+"item")
	} else {
		c.Present(subject, at+"key")
	}
	c.Present(has, at+expression)
	c.Enum(a.returnOnFailure, at+"returnValuesOnConditionCheckFailure", returnOnFailure)
}

// expression returns the name of the expression that the action requires, and whether it is present.
func (a *action) expression() (string, bool) {
	switch a.member {
	case "update":
		return "updateExpression", a.Update.Set
	case "conditionCheck":
		return "conditionExpression", a.Condition.Set
	}
	return "", true
}

// requireActions records a violation if a transaction has too few or too many actions.
func requireActions(c *validate.Set, n int) {
	c.RequireUnshown(n > 0, "TransactItems", "Member must have length greater than or equal to 1")
	c.RequireUnshown(n <= maxActions, "TransactItems", "Member must have length less than or equal to "+strconv.Itoa(maxActions))
}

// part is an action of one kind of transaction.
type part interface {
	base() *action
	// parse checks the action, in DynamoDB's order, as far as that can be done without its
	// table.
	parse() error
	// locate encodes the key, and validates the action against its table.
	locate() error
}

func (a *action) base() *action { return a }

// find resolves the tables and keys of a transaction's parts, and validates the parts in order. An invalid part
// takes precedence over a missing table or a duplicate item. If a part cannot be executed, the error is a
// cancellation.
func find[P part](a *API, parts []P) error {
	var missing error
	tables := map[string]*catalog.Table{}
	for _, p := range parts {
		if err := p.parse(); err != nil {
			return err
		}
		act := p.base()
		name := act.table.Value
		if _, known := tables[name]; !known {
			t, err := a.table(name)
			missing = cmp.Or(missing, err)
			tables[name] = t
		}
		if act.target = tables[name]; act.target == nil {
			continue
		}
		if act.refused = p.locate(); isInvalid(act.refused) {
			return act.refused
		}
	}
	if missing != nil {
		return missing
	}
	return cmp.Or(distinctItems(parts), refusals(parts))
}

func distinctItems[P part](parts []P) error {
	seen := make(map[string]bool, len(parts))
	for _, p := range parts {
		act := p.base()
		id := act.target.ID + "/" + string(act.encoded)
		if act.refused == nil && seen[id] {
			return awsjson.Validationf("Transaction request cannot include multiple operations on one item")
		}
		seen[id] = act.refused == nil
	}
	return nil
}

// isInvalid reports whether a key error fails the whole request. An empty key value does, whereas a schema mismatch
// cancels the transaction.
func isInvalid(err error) bool { return errors.Is(err, schema.ErrEmptyKey) }

// refusals returns the cancellation for a transaction with parts that cannot be executed, or nil if it has none.
func refusals[P part](parts []P) error {
	if !slices.ContainsFunc(parts, func(p P) bool { return p.base().refused != nil }) {
		return nil
	}
	results := make([]command.Result, len(parts))
	for i, p := range parts {
		if err := p.base().refused; err != nil {
			results[i].Err = storage.Validationf("%s", awsjson.ExceptionOf(err).Message)
		}
	}
	return canceled(machine.Cancel(results), results)
}

// canceled is a cancellation as clients see it, with the reasons.
func canceled(err *storage.Error, results []command.Result) error {
	x := awsjson.ExceptionOf(err)
	for i := range results {
		reason := awsjson.Reason{Code: machine.CancellationCode(results[i].Err)}
		if why := results[i].Err; why != nil {
			reason.Message, reason.Item = why.Message, why.Item
		}
		x.Reasons = append(x.Reasons, reason)
	}
	return x
}

// tableUse is a transaction's consumed capacity and written keys in one table.
type tableUse struct {
	name  string
	table *catalog.Table
	units units
	keys  [][]byte // of items that were written
}

// useOf returns the tableUse of an action's table, and adds it to uses if it is new.
func useOf(uses []tableUse, a *action) ([]tableUse, *tableUse) {
	i := slices.IndexFunc(uses, func(u tableUse) bool { return u.table.ID == a.target.ID })
	if i < 0 {
		i = len(uses)
		uses = append(uses, tableUse{name: a.table.Value, table: a.target})
	}
	return uses, &uses[i]
}
