package node

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/internal/background"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// BackgroundBudget limits the background work of a node and its embedded nodes.
type BackgroundBudget = background.Budget

// BackgroundBudget returns the node's budget for background work.
func (n *Node) BackgroundBudget() *BackgroundBudget { return n.config.BackgroundBudget }

// PaceRepair returns what a comparison or repair across nodes calls between its steps. That pauses as the
// budget requires, and fails once ctx has ended.
func (n *Node) PaceRepair(ctx context.Context) (pause func() error) {
	return n.BackgroundBudget().Start(ctx, background.Integrity, background.RemoteSlice)
}

// PaceTombstoneGC is PaceRepair for the collection of tombstones.
func (n *Node) PaceTombstoneGC(ctx context.Context) (pause func() error) {
	return n.BackgroundBudget().Start(ctx, background.Tombstones, background.RemoteSlice)
}

// wireBackground has the nodes of a region tell each other when they have clients.
func (n *Node) wireBackground() {
	n.router.UsePacing(n.PaceRepair)
	n.transport.Handle(transport.Busy, func(_ cluster.NodeID, _ cluster.GroupID, _ []byte, reply transport.Reply) {
		n.BackgroundBudget().NoteBusy(background.BusyFor)
		reply(nil, nil)
	})
}

func (n *Node) announceClients(ctx context.Context) {
	if n.config.Lent || n.config.Requests == nil {
		return
	}
	n.BackgroundBudget().Watch(ctx, func() {
		for id := range n.discovery.Up() {
			if id != n.config.ID { // older nodes refuse the method
				n.transport.Call(id, transport.Control, transport.Busy, 0, nil, background.AnnounceEvery, func([]byte, error) {})
			}
		}
	})
}
