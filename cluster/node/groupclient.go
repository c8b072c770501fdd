package node

import (
	"cmp"
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// GroupClient sends requests to one group, wherever its peers are at the time.
type GroupClient struct {
	node *Node
	id   cluster.GroupID
}

// GroupClient returns a client for a group of the node's cluster.
func (n *Node) GroupClient(id cluster.GroupID) GroupClient { return GroupClient{n, id} }

func (c GroupClient) target() (dispatch.Target, error) {
	state := c.node.catalog.State()
	p := cmp.Or(state.Groups[c.id], state.Pending[c.id])
	if p == nil {
		return dispatch.Target{}, storage.Errorf(storage.ResourceNotFound, "group %d not found", c.id)
	}
	return dispatch.Target{Group: p.Group, Peers: p.Peers}, nil
}

// Execute carries out one command, exactly once.
func (c GroupClient) Execute(ctx context.Context, cmd *command.Command) (command.Result, error) {
	t, err := c.target()
	if err != nil {
		return command.Result{}, err
	}
	return c.node.Dispatcher.Execute(ctx, t, cmd)
}

// Export reads the next batch of a copy.
func (c GroupClient) Export(ctx context.Context, req machine.ExportRequest) (machine.Export, error) {
	t, err := c.target()
	if err != nil {
		return machine.Export{}, err
	}
	return c.node.Dispatcher.Export(ctx, t, req)
}

// ScanTxns calls visit with each page of a scan of the group's transaction records.
func (c GroupClient) ScanTxns(ctx context.Context, req machine.TxnScan, visit func(machine.TxnPage) error) error {
	for {
		t, err := c.target()
		if err != nil {
			return err
		}
		reading, cancel := context.WithTimeout(ctx, txnPageTimeout)
		page, err := c.node.Dispatcher.ScanTxns(reading, t, req)
		if cancel(); err != nil {
			return err
		}
		if err := visit(page); err != nil || page.Next == nil {
			return err
		}
		req.From = page.Next
	}
}

const txnPageTimeout = 30 * time.Second

// Journal reads the state of the group's change journal.
func (c GroupClient) Journal(ctx context.Context) (*journal.State, error) {
	t, err := c.target()
	if err != nil {
		return nil, err
	}
	return c.node.Dispatcher.Journal(ctx, t)
}
