package node

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// BackgroundBudget returns the node's budget for background work.
func (n *Node) BackgroundBudget() *background.Budget { return n.config.BackgroundBudget }

// DefaultBackgroundShare applies until an operator sets another.
func DefaultBackgroundShare() catalog.BackgroundShare {
	return catalog.BackgroundShare{Min: 100 * background.DefaultFloor, Max: 100}
}

// BackgroundShare returns the bounds of the region's background work.
func (n *Node) BackgroundShare() catalog.BackgroundShare {
	if s := n.catalog.State().BackgroundShare; s != nil {
		return *s
	}
	return DefaultBackgroundShare()
}

// PaceRepair returns what a comparison or repair across nodes calls between its steps. That pauses as the
// budget requires, and fails once ctx has ended.
func (n *Node) PaceRepair(ctx context.Context) (pause func() error) {
	return n.BackgroundBudget().Start(ctx, background.Integrity, background.RemoteSlice)
}

// PaceTombstoneGC is PaceRepair for the collection of tombstones.
func (n *Node) PaceTombstoneGC(ctx context.Context) (pause func() error) {
	return n.BackgroundBudget().Start(ctx, background.Tombstones, background.RemoteSlice)
}

// wireBackground has the nodes of a region tell each other when they have clients, and when those queue.
func (n assembler) wireBackground() {
	budget := n.BackgroundBudget()
	n.router.UsePacing(n.PaceRepair)
	if !n.config.Lent {
		budget.UseBounds(func() background.Bounds {
			s := n.BackgroundShare()
			return background.Bounds{Min: s.Min / 100, Max: s.Max / 100}
		})
	}
	n.transport.Handle(transport.Busy, func(_ cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
		if len(body) > 0 && body[0] == clientsQueue {
			budget.BackOff(background.BackOffFor)
		} else {
			budget.NoteBusy(background.BusyFor)
		}
		reply(nil, nil)
	})
}

// The bodies of transport.Busy.
const hasClients, clientsQueue byte = 0, 1

func (n *Node) watchClients(ctx context.Context) {
	if n.config.Lent || n.config.Requests == nil {
		return
	}
	announce := func(body byte) {
		for id := range n.discovery.Up() {
			if id != n.config.ID {
				n.transport.Call(id, transport.Control, transport.Busy, 0, []byte{body}, background.AnnounceEvery, func([]byte, error) {})
			}
		}
	}
	n.BackgroundBudget().Watch(ctx, background.Node{
		IdleCPU:         n.config.IdleCPU,
		Behind:          func() bool { return n.StorageDebt() > 0 },
		RequestsWait:    n.config.RequestsWait,
		AnnounceClients: func() { announce(hasClients) },
		AnnounceQueue:   func() { announce(clientsQueue) },
	})
}
