package node

import (
	"context"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// IndexState reads what a partition of an index has received. The result may be nil.
func (c GroupClient) IndexState(ctx context.Context) (*command.IndexState, error) {
	t, err := c.target()
	if err != nil {
		return nil, err
	}
	return c.node.Dispatcher.IndexState(ctx, t)
}

// ProbeIndex returns nil if the group has built its co-located entries of an index.
func (c GroupClient) ProbeIndex(ctx context.Context, id uint16) error {
	t, err := c.target()
	if err != nil {
		return err
	}
	_, err = c.node.Dispatcher.Page(ctx, t, machine.PageRequest{Index: id, Limit: 1, CountOnly: true}, true)
	return err
}
