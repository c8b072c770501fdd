package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/member"
)

// A node that was down while another one got a new disk refuses that disk, because its catalog has
// the old one. If the new disk leads the catalog group, the refusal also blocks the update that
// would end it. So the node looks the replacement up in the catalog of a third node. It adopts
// nothing else from there: its own peer may hold entries that the others have lost.

// replacement is a completed change of a node's disk.
type replacement struct{ from, to string }

// confirmReplacement reports whether a newer catalog has given up disk d.Store for d.By.
func (n *Node) confirmReplacement(d catalog.Departure) bool {
	ctx, cancel := context.WithTimeout(n.ctx, jobTimeout)
	defer cancel()
	newest := NodeStatus{Catalog: n.catalog.State().Revision}
	for _, other := range n.statusOfAlive(ctx) {
		if other.Catalog > newest.Catalog {
			newest = other
		}
	}
	if newest.ID == "" {
		return false
	}
	delta, err := n.watch(ctx, newest.ID, 0)
	if err != nil {
		return false
	}
	s, err := delta.State()
	if err != nil {
		return false
	}
	old, now := s.Departures[d.Store], s.Nodes[d.Node]
	if old == nil || !old.Done || now == nil || now.Store != d.By {
		return false
	}
	n.replacements.Store(d.Node, replacement{d.Store, d.By})
	return true
}

// statusOfAlive asks the other nodes that gossip, which a stale catalog may not list.
func (n *Node) statusOfAlive(ctx context.Context) []NodeStatus {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(n.alive()), func(m member.Meta) bool { return m.NodeID == n.config.ID })
	all := make([]NodeStatus, len(others))
	var wg sync.WaitGroup
	for i, m := range others {
		wg.Go(func() { all[i] = n.statusOf(ctx, &catalog.Node{ID: m.NodeID}) })
	}
	wg.Wait()
	return all
}

// isReplacement reports whether store is the confirmed successor of a node's known disk.
func (n *Node) isReplacement(known *catalog.Node, store string) bool {
	confirmed, _ := n.replacements.Load(known.ID)
	return confirmed == replacement{known.Store, store}
}
