package items

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// writing is the operation o, which writes one item.
func writing(o operation) handler {
	return func(a *apiCall, ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
		in, err := takeItemRequest(r, o)
		if err != nil {
			return dst, err
		}
		cmd, err := in.command()
		if err != nil {
			return dst, in.Words.Envelop(err)
		}
		t, err := a.table(in.table.Value)
		if err != nil {
			return dst, err
		}
		if err := in.place(&t.Table, cmd); err != nil {
			return dst, err
		}
		return a.write(ctx, in, t, cmd, dst)
	}
}

const onlyOld = "ReturnValues can only be ALL_OLD or NONE"

func returnsOld(t awsjson.Text) bool { return !t.Set || t.Value == "ALL_OLD" || t.Value == "NONE" }

var returns = map[string]command.Return{
	"NONE":        command.ReturnNone,
	"ALL_OLD":     command.ReturnAllOld,
	"UPDATED_OLD": command.ReturnUpdatedOld,
	"ALL_NEW":     command.ReturnAllNew,
	"UPDATED_NEW": command.ReturnUpdatedNew,
}

// command checks a write, in DynamoDB's order, and makes its command but for the key.
func (in *itemRequest) command() (*command.Command, error) {
	if err := in.check(); err != nil {
		return nil, err
	}
	if err := in.checkParameters(); err != nil {
		return nil, err
	}
	cmd := &command.Command{Return: returns[in.returnValues.Or("NONE")], ReturnOnFailure: in.returnOnFailure.Value == "ALL_OLD"}
	var err error
	switch in.operation {
	case putItem:
		cmd.Kind, cmd.Item = command.Put, in.item.Item
		err = in.checkItem()
	case updateItem:
		cmd.Kind, cmd.Item = command.Update, in.key.Item
		err = in.key.Invalid
	default:
		cmd.Kind = command.Delete
		if err = in.key.Invalid; err == nil && !returnsOld(in.returnValues) {
			err = awsjson.Validationf(onlyOld)
		}
	}
	if err != nil {
		return nil, err
	}
	if err := in.Legacy.Check(); err != nil {
		return nil, err
	}
	b, err := in.Bindings()
	if err != nil {
		return nil, err
	}
	if in.operation == updateItem {
		if err := in.parseUpdate(cmd, b); err != nil {
			return nil, err
		}
	}
	return cmd, in.parseCondition(cmd, b)
}

// checkParameters checks the members that make a condition or an update against each
// other.
func (in *itemRequest) checkParameters() error {
	expressions, legacy := []string{"ConditionExpression"}, []string{"Expected", "ConditionalOperator"}
	if in.operation == updateItem {
		expressions, legacy = []string{"UpdateExpression", "ConditionExpression"}, []string{"AttributeUpdates", "Expected", "ConditionalOperator"}
	}
	return in.Expressions.Check(&in.Legacy, expressions, legacy)
}

// checkItem checks the item of a PutItem.
func (in *itemRequest) checkItem() error {
	if in.item.Invalid != nil {
		return in.item.Invalid
	}
	if !returnsOld(in.returnValues) {
		return awsjson.Validationf(onlyOld)
	}
	size, err := in.item.Item.Size()
	if err == nil && size > item.MaxSize {
		err = item.TooLarge()
	}
	return err
}

// place gives the command of a write its key, and refuses what its table cannot take.
func (in *itemRequest) place(t *schema.Table, cmd *command.Command) (err error) {
	if cmd.Kind == command.Put {
		return placeItem(t, cmd)
	}
	if cmd.Key, err = request.Key(t, in.key.Item); err != nil || cmd.Update == nil {
		return err
	}
	return checkUpdate(t, cmd.Update)
}

// placeItem is place for a command that puts an item.
func placeItem(t *schema.Table, cmd *command.Command) (err error) {
	if cmd.Key, err = t.EncodeKeyOf(cmd.Item); err != nil {
		return err
	}
	return indexable(t, cmd.Item)
}

// write carries out a write and writes the answer.
func (a *apiCall) write(ctx context.Context, in *itemRequest, t *catalog.Table, cmd *command.Command, dst []byte) ([]byte, error) {
	if err := a.reserveWrites(ctx, item.MaxSize, in.capacity, router.TableCommand{Table: t, Command: cmd}); err != nil {
		return dst, err
	}
	x := writeOf(t, cmd)
	if err := a.admit(&x); err != nil {
		return dst, err
	}
	c := count(t, cmd, in.capacity)
	res, err := a.execute(ctx, &x)
	if err != nil {
		return dst, err
	}
	consumed, err := c.end(&res)
	if err != nil {
		return dst, err
	}
	w := writer{b: growFor(dst, len(res.Item))}
	w.begin()
	w.item("Attributes", res.Item)
	w.consumed(in.capacity, in.table.Value, consumed)
	if collections(in.metrics, t) {
		w.member("ItemCollectionMetrics")
		if err := a.collection(&w, t, cmd.Key); err != nil {
			return dst, err
		}
	}
	w.end()
	return w.b, nil
}
