package items

import (
	"context"

	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/expr/partiql"
	"github.com/roundtabledb/roundtable/storage/item"
)

const (
	noKey     = "Where clause does not contain a mandatory equality on all key attributes"
	existence = "EXISTS() must contain a single item read with additional condition"
)

var statementReturns = map[string]command.Return{
	"":             command.ReturnNone,
	"ALL OLD":      command.ReturnAllOld,
	"ALL NEW":      command.ReturnAllNew,
	"MODIFIED OLD": command.ReturnUpdatedOld,
	"MODIFIED NEW": command.ReturnUpdatedNew,
}

// command makes the command of a write, or of EXISTS.
func (s *statement) command() (*command.Command, error) {
	if s.Verb == partiql.Insert {
		return s.insert()
	}
	other := noKey
	if s.Verb == partiql.Exists {
		other = existence
	}
	key, encoded, err := s.pointKey(other)
	if err != nil {
		return nil, err
	}
	cmd := &command.Command{
		Key:             key,
		Condition:       s.Where,
		Return:          statementReturns[s.Returning],
		ReturnOnFailure: s.onFailure.Value == "ALL_OLD",
	}
	switch s.Verb {
	case partiql.Exists:
		cmd.Kind = command.Check
		if len(s.Where.Paths()) <= len(view{table: s.view.table}.keys()) {
			return nil, awsjson.Validationf(existence)
		}
	case partiql.Delete:
		// The item need not exist, but if it does, it must satisfy the WHERE clause.
		cmd.Kind = command.Delete
		missing, err := s.missing()
		cmd.Condition = expr.Any(missing, s.Where)
		return cmd, err
	case partiql.Update:
		// The WHERE clause compares the key, so it fails if the item does not exist.
		cmd.Kind, cmd.Item, cmd.Update = command.Update, encoded, s.Update
		if err := checkUpdate(&s.view.table.Table, s.Update); err != nil {
			return nil, asSchemaError(err)
		}
	}
	return cmd, nil
}

// missing returns a condition that holds if the item does not exist.
func (s *statement) missing() (*expr.Condition, error) {
	return expr.NewCondition("attribute_not_exists", expr.PathOperand(item.AttributePath(s.view.table.Partition.Name)))
}

func (s *statement) insert() (*command.Command, error) {
	cmd := &command.Command{Kind: command.Put, Item: item.Encode(s.Item), ReturnOnFailure: s.onFailure.Value == "ALL_OLD"}
	if s.Item.Size() > item.MaxSize {
		return nil, item.TooLarge()
	}
	err := placeItem(&s.view.table.Table, cmd)
	if err != nil {
		return nil, asSchemaError(err)
	}
	cmd.Condition, err = s.missing()
	return cmd, err
}

// change executes an admitted write, and returns the item for its RETURNING clause.
func (a *apiCall) change(ctx context.Context, s *statement, x *throttle.Access, capacity awsjson.Text) (item.Encoded, units, error) {
	c := count(x.Table, x.Command, capacity)
	res, err := a.execute(ctx, x)
	if err != nil {
		return nil, units{}, s.failed(err)
	}
	consumed, err := c.end(&res)
	return res.Item, consumed, err
}
