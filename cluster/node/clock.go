package node

import (
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/clock"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

func (n *Node) newClock() *clock.Clock {
	return clock.New(clock.Options{
		Wall:   n.config.Now,
		Others: n.clockPeers,
		Ask: func(to cluster.NodeID, timeout time.Duration, done func([]byte, error)) {
			n.transport.Call(to, transport.Control, transport.ConfirmTerm, 0, nil, timeout, done)
		},
		Linked: n.linkedRegions,
		Stored: n.storedTime,
		Tuning: n.config.Clock,
		Logger: n.logger,
	})
}

// clockPeers lists the other voters of this node's groups, so that every possible leader has
// compared clocks with it. A node without groups uses the catalog's peers. It reports false
// before bootstrap.
func (n *Node) clockPeers() ([]cluster.NodeID, bool) {
	var voters []cluster.PeerID
	for _, g := range n.host.Groups() {
		members, err := g.Members()
		if err != nil {
			continue
		}
		for _, m := range members {
			if m.Voter {
				voters = append(voters, m.Peer)
			}
		}
	}
	if len(voters) == 0 {
		voters = n.discovery.CatalogPeers()
	}
	nodes := map[cluster.NodeID]bool{}
	for _, peer := range voters {
		nodes[peer.Node] = true
	}
	delete(nodes, n.config.ID)
	return slices.Sorted(maps.Keys(nodes)), len(voters) > 0
}

// linkedRegions lists the regions that this one had met before the node restarted. It reports false
// until the catalog is loaded. A multi-region cluster compares the regions' clocks by itself.
func (n *Node) linkedRegions() ([]string, bool) {
	if !n.restarted || n.config.Lent {
		return nil, true
	}
	state := n.catalog.State()
	return slices.Collect(maps.Keys(state.Remotes)), state.Region.ID != ""
}

// storedTime is the latest commit clock on this node. Unlike a partition clock, that follows the
// correction of a wrong time.
func (n *Node) storedTime() time.Time {
	var millis int64
	for _, g := range n.host.Groups() {
		journal := g.Machine().Journal()
		if wall := g.Machine().Meta().WallMillis; wall != journal.DiscardedClock {
			millis = max(millis, wall)
		}
		millis = max(millis, journal.ClockFloor)
	}
	return time.UnixMilli(millis)
}

// RegionClock is the clock that replication compares with those of other regions.
func (n *Node) RegionClock() *clock.Clock { return n.clock }

// stamp is the time that entries get.
func (n *Node) stamp() (time.Time, error) {
	if n.config.Faults.TrustClock {
		return n.config.Now(), nil
	}
	return n.clock.Now()
}

// Now is the region's time, for timestamps that are stored or compared across machines. It is the
// Unix epoch while unknown, because only a timestamp in the future does lasting harm.
func (n *Node) Now() time.Time {
	now, err := n.stamp()
	if err != nil {
		return time.Unix(0, 0)
	}
	return now
}

// Clock describes this node's clock.
func (n *Node) Clock() clock.Status { return n.clock.Status() }
