package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/placement"
	"github.com/roundtabledb/roundtable/storage"
)

// Depart makes a node's peers move to others: why is catalog.Drained for one that stays, or
// catalog.Removed. With fewer set, partitions may have fewer peers where no other node can
// take them. It returns when that is decided; relocate carries it out.
func (n *Node) Depart(ctx context.Context, id cluster.NodeID, why catalog.Leaving, fewer bool) error {
	return n.catalog.Update(ctx, func(t *catalog.Txn) error {
		s := t.State()
		node, err := n.nodeOf(s, id)
		if err != nil {
			return err
		}
		others := slices.DeleteFunc(staying(s), func(other placement.Node) bool { return other.ID == id })
		switch {
		case len(others) == 0:
			return storage.Validationf("node %s is the only one of region %s that can hold data", id, n.config.Region)
		case len(others) < placement.Replication && !fewer && assigned(s, id) > 0:
			return storage.Validationf("without node %s, region %s has %d nodes for %d peers of each partition: start another node first, or accept fewer peers",
				id, n.config.Region, len(others), placement.Replication)
		}
		t.PutDeparture(&catalog.Departure{Store: node.Store, Node: id, Why: why, Fewer: fewer})
		return nil
	})
}

// Keep takes a departure back. Peers come back as other nodes hold more.
func (n *Node) Keep(ctx context.Context, id cluster.NodeID) error {
	return n.catalog.Update(ctx, func(t *catalog.Txn) error {
		node, err := n.nodeOf(t.State(), id)
		if err != nil {
			return err
		}
		d := t.State().Leaving(id)
		if d == nil || d.Why == catalog.Replaced {
			return storage.Validationf("node %s is not about to leave region %s", id, n.config.Region)
		}
		t.DeleteDeparture(node.Store)
		return nil
	})
}

func (n *Node) nodeOf(s *catalog.State, id cluster.NodeID) (*catalog.Node, error) {
	node, ok := s.Nodes[id]
	if !ok {
		return nil, storage.Validationf("region %s has no node %q: its nodes are %v", n.config.Region, id, s.NodeIDs())
	}
	return node, nil
}

// assigned is how many peers the catalog gives a node.
func assigned(s *catalog.State, id cluster.NodeID) int {
	peers := 0
	for _, p := range s.Groups {
		if _, ok := p.PeerOn(id); ok {
			peers++
		}
	}
	return peers
}

// DelayRemoval keeps a node that is being removed in the region while needed reports true for it.
func (n *Node) DelayRemoval(needed func(cluster.NodeID) bool) { n.needed.Store(&needed) }

// removable is a node that is to be removed and holds no peers, if there is one.
func (n *Node) removable(s *catalog.State) *catalog.Departure {
	needed := n.needed.Load()
	for _, id := range s.NodeIDs() {
		if d := s.Leaving(id); d != nil && d.Why == catalog.Removed && assigned(s, id) == 0 && (needed == nil || !(*needed)(id)) {
			return d
		}
	}
	return nil
}

func removeNode(t *catalog.Txn, d *catalog.Departure) {
	if known, ok := t.State().Nodes[d.Node]; !ok || known.Store != d.Store || t.State().Departures[d.Store] == nil {
		return
	}
	t.DeleteNode(d.Node)
	gone := *d
	gone.Done = true
	t.PutDeparture(&gone)
}

// departed refuses a disk that the region has given up.
func departed(d *catalog.Departure, region string) error {
	if d.Why == catalog.Removed {
		return storage.Validationf("node %s was removed from region %s: to take it in again, start it with an empty data directory", d.Node, region)
	}
	return storage.Validationf("this disk of node %s was taken for lost, and region %s has given another one its place: start the node with that, or with an empty data directory under a new id", d.Node, region)
}

// stays reports whether this node still belongs to its region. One that does not ends.
func (n *Node) stays(s *catalog.State) bool {
	d := s.Departures[n.identity.read().Store]
	if d == nil || !d.Done {
		return true
	}
	n.config.Fatal(departed(d, n.config.Region))
	return false
}

// another judges a node that comes under the name of a known one with another disk. The old
// disk's promises are lost, so none of its peers may come back; but once they are given up,
// the node may have new ones.
func (n *Node) another(known *catalog.Node, store string) error {
	if n.isReplacement(known, store) {
		return nil
	}
	up := n.runs(known)
	if up && n.insists(store) {
		return storage.Validationf("node %s of region %s is up with another disk: give this one an id of its own", known.ID, n.config.Region)
	}
	if up {
		return fmt.Errorf("node %s of region %s was up with another disk a moment ago", known.ID, n.config.Region)
	}
	select {
	case n.comers <- catalog.Departure{Store: known.Store, Node: known.ID, Why: catalog.Replaced, By: store}:
	default: // one at a time, it will come again
	}
	return fmt.Errorf("node %s of region %s comes with a new disk: it is let in as soon as the peers on the old one are given up", known.ID, n.config.Region)
}

// runs reports whether a node is up with the disk that it is known with.
func (n *Node) runs(known *catalog.Node) bool {
	members := n.members.Load()
	return known.ID == n.config.ID || members != nil && members.Runs(known.ID, known.Store)
}

// newcomer is a disk that has come under the name of a node that is up with another one.
type newcomer struct {
	store string
	since time.Time
}

// patience is how long a node that has just stopped may pass for one that is up.
const patience = 30 * time.Second

// insists reports whether a disk has been coming for longer than the node whose name it has
// could have been gone unnoticed.
func (n *Node) insists(store string) bool {
	last := n.newcomer.Load()
	if last == nil || last.store != store {
		n.newcomer.Store(&newcomer{store, time.Now()})
		return false
	}
	return time.Since(last.since) > patience
}

// welcome enters nodes into the catalog that come with a new disk in the place of a lost one.
func (n *Node) welcome() {
	for {
		select {
		case d := <-n.comers:
			ctx, cancel := context.WithTimeout(n.ctx, jobTimeout)
			if err := n.replaceDisk(ctx, d); err != nil && n.ctx.Err() == nil && !n.confirmReplacement(d) {
				n.logger.Warn("a node with a new disk has to wait", "node", d.Node, "error", err)
			}
			cancel()
		case <-n.ctx.Done():
			return
		}
	}
}

func (n *Node) replaceDisk(ctx context.Context, d catalog.Departure) error {
	entered := false
	err := n.catalog.Update(ctx, func(t *catalog.Txn) error {
		entered = false
		known, ok := t.State().Nodes[d.Node]
		old := t.State().Departures[d.Store]
		if !ok || known.Store != d.Store || old != nil && old.Why == catalog.Replaced {
			return nil
		}
		entered = true
		t.PutDeparture(&d)
		return nil
	})
	if err == nil && entered {
		n.logger.Warn("a node has lost its disk and comes with a new one: its peers are built anew", "node", d.Node)
	}
	return err
}

// lost is a disk whose node waits with another one, if there is one.
func lost(s *catalog.State) *catalog.Departure {
	for _, id := range s.NodeIDs() {
		if d := s.Leaving(id); d != nil && d.Why == catalog.Replaced {
			return d
		}
	}
	return nil
}

// renewPeers gives up the peers of disks that were lost, each for a new one on the same
// node, and then lets the node in. It reports whether there was something to do. Where a
// partition has no leader without the old disk, that may be all there is of it: then the
// node has to wait.
func (n *Node) renewPeers(ctx context.Context, s *catalog.State) (bool, error) {
	d := lost(s)
	if d == nil {
		return false, nil
	}
	groups := n.surveyGroups(ctx, s)
	for _, id := range slices.Sorted(maps.Keys(s.Groups)) {
		if _, ok := s.Groups[id].PeerOn(d.Node); ok && id > d.Upto && !groups.led(id) {
			return true, storage.Errorf(storage.Unavailable, "node %s has a new disk, and group %s has no majority without the old one: start the other nodes, or this one with its old disk", d.Node, id)
		}
	}
	return true, n.catalog.Update(ctx, func(t *catalog.Txn) error {
		if d := lost(t.State()); d != nil {
			giveUp(t, *d)
		}
		return nil
	})
}

// giveUp gives up the peers of a disk, as many as fit into a change of the catalog.
func giveUp(t *catalog.Txn, d catalog.Departure) {
	given := 0
	for _, id := range slices.Sorted(maps.Keys(t.State().Groups)) {
		if _, ok := t.State().Groups[id].PeerOn(d.Node); !ok || id <= d.Upto {
			continue
		}
		if given++; given > addedAtOnce {
			t.PutDeparture(&d)
			return
		}
		movePeer(t, placement.Move{Group: id, From: d.Node, To: d.Node})
		d.Upto = id
	}
	node := *t.State().Nodes[d.Node]
	node.Store, node.Boot, node.Process = d.By, 0, 0
	d.Done = true
	t.PutDeparture(&d)
	t.PutNode(&node)
}
