package node

import (
	"cmp"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// Hooks report what a node does to metrics and to the event log. Each may be nil. They are called
// from any goroutine, some for every log entry, so they must be cheap and must not block.
type Hooks struct {
	// Synced is told the duration of each fsync of the write-ahead log.
	Synced func(time.Duration)
	// Committed is told how long each entry of a leader took from its proposal until it was applied.
	Committed func(took time.Duration, crossRegion bool)
	// Elected is told when a peer of the node becomes the leader of its group.
	Elected func(group.ElectionCause)
	// Stalled is called when a write begins to wait for the storage engine, and its result when that ends.
	Stalled func() (end func())
	Events  cluster.EventFunc
}

// StorageStats describes the node's store. Its sizes include the write-ahead log.
func (n *Node) StorageStats() engine.Stats {
	s := n.engine.Stats()
	if !n.config.InMemory {
		wal := n.log.Stats().Bytes
		s.Bytes, s.PlainBytes = s.Bytes+wal, s.PlainBytes+wal
	}
	return s
}

// StorageDebt is the larger of engine.Engine.Debt and host.Host.WALDebt.
func (n *Node) StorageDebt() float64 { return max(n.engine.Debt(), n.host.WALDebt()) }

// Events returns the function that adds events to those of the node.
func (n *Node) Events() cluster.EventFunc { return n.emit }

// LiveProcesses returns the Store and Boot of each of the LiveNodes.
func (n *Node) LiveProcesses() map[cluster.NodeID]transport.Incarnation {
	self := n.identity.Read()
	live := map[cluster.NodeID]transport.Incarnation{n.ID(): {Store: self.Store, Boot: self.Boot}}
	for _, m := range n.discovery.Alive() {
		live[m.NodeID] = transport.Incarnation{Store: m.Store, Boot: m.Boot}
	}
	return live
}

// emit adds what the catalog knows about an event's group, and passes the event on.
func (n *Node) emit(e cluster.Event) {
	if n.config.Hooks.Events == nil {
		return
	}
	s := n.catalog.State()
	if s.IsSystemGroup(e.Group) {
		e.Table = catalog.SystemTableName
	} else if p := s.GroupOrPending(e.Group); p != nil {
		if t := cmp.Or(s.TableOf(p.TableID), s.IndexTables[p.TableID]); t != nil {
			e.Table = t.Name
		}
	}
	switch {
	case n.config.Lent: // its groups are numbered apart from the region's
		e.Message = "Strong tables: " + e.Message
	case e.Group == cluster.CatalogGroup:
		e.Message = "Catalog: " + e.Message
	}
	n.config.Hooks.Events(e)
}

func (n *Node) elected(id cluster.GroupID, won group.Election) {
	if f := n.config.Hooks.Elected; f != nil {
		f(won.Cause)
	}
	e := cluster.Event{Kind: cluster.ElectionEvent, Group: id, Routine: won.Cause != group.LeaderFailed}
	switch {
	case won.Cause == group.PeerStarted:
		n.Events().Emit(e, "Node %s became the leader of partition %v, which is new or has restarted.", n.ID(), id)
	case won.Cause == group.LeaderTransferred:
		n.Events().Emit(e, "Node %s handed the leadership of partition %v to %s.", won.Previous, id, n.ID())
	case won.Previous == n.ID():
		n.Events().Emit(e, "Node %s was elected leader of partition %v again after it had lost its quorum.", n.ID(), id)
	default:
		n.Events().Emit(e, "Node %s was elected leader of partition %v after losing contact with %s.", n.ID(), id, won.Previous)
	}
}

func (c *Config) committed(took time.Duration) {
	if f := c.Hooks.Committed; f != nil {
		f(took, c.Group.CrossRegion)
	}
}
