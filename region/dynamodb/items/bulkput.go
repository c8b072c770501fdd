package items

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/request"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// PutCommand applies the checks of PutItem to an item that is within the limits of all items, and
// to its condition, which may be nil. It returns the command that writes the item.
func PutCommand(t *schema.Table, it item.Encoded, condition *request.Expressions) (*command.Command, error) {
	cmd := &command.Command{Kind: command.Put, Item: it}
	if condition != nil {
		in := itemRequest{operation: putItem, Expressions: *condition}
		if err := in.checkParameters(); err != nil {
			return nil, err
		}
		b, err := in.Bindings()
		if err != nil {
			return nil, err
		}
		if err := in.parseCondition(cmd, b); err != nil {
			return nil, err
		}
	}
	return cmd, placeItem(t, cmd)
}

// ExecuteAll carries out writes in no particular order, without throttling, and reports them to the
// observers as one request of the named operation.
func (a *API) ExecuteAll(ctx context.Context, operation string, cmds []router.TableCommand) (outcomes []router.Outcome) {
	write := a.metered(operation, func(call *apiCall, ctx context.Context, _ *awsjson.Request, _ []byte) ([]byte, error) {
		outcomes = a.store.ExecuteAll(ctx, cmds)
		for i, c := range cmds {
			x := writeOf(c.Table, c.Command)
			call.recordWrite(&x, &outcomes[i].Result, outcomes[i].Err)
		}
		return nil, nil
	})
	_, _ = write(ctx, new(awsjson.Request), nil) // the errors are in the outcomes
	return outcomes
}
