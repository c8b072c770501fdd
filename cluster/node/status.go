package node

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/clock"
	"github.com/roundtabledb/roundtable/cluster/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/command"
)

// NodeStatus is what a node says of itself.
type NodeStatus struct {
	ID      cluster.NodeID `json:"id"`
	Region  string         `json:"region"`
	Zone    string         `json:"zone,omitempty"`
	Address string         `json:"address"`
	// Version names the node's binary. It is empty if the node does not report it.
	Version string `json:"version,omitempty"`
	// MaxClusterVersion is the highest cluster version that the binary supports.
	MaxClusterVersion command.Level `json:"maxClusterVersion,omitempty"`
	// Reachable is false for a node that did not answer: then the rest of the
	// status is what the catalog knows.
	Reachable bool `json:"reachable"`
	// Leaving is why the node is to hold no peers: a catalog.Leaving, as the node that was
	// asked knows it. Assigned is how many the catalog gives it.
	Leaving  string `json:"leaving,omitempty"`
	Assigned int    `json:"assigned"`
	// Catalog is the revision of the catalog that the node holds.
	Catalog uint64 `json:"catalog"`
	// Clock is how the node's clock is.
	Clock clock.Status `json:"clock,omitzero"`
	// Disk is the one that the node keeps its data on.
	Disk  DiskStatus   `json:"disk"`
	Peers []PeerStatus `json:"peers,omitempty"`
	// Extra is what the layers above have to say.
	Extra json.RawMessage `json:"extra,omitempty"`
}

// DiskStatus is how much space a disk has. All is zero for a node in memory, and for
// one that does not tell.
type DiskStatus struct {
	FreeBytes  uint64 `json:"freeBytes"`
	TotalBytes uint64 `json:"totalBytes"`
	// Room is "roomy", "low" when an operator should look after it, "tight" when
	// nothing should grow any more, and "full".
	Room string `json:"room,omitempty"`
	// Key is the ID of the operator's key that the disk is encrypted with, if it is.
	Key string `json:"key,omitempty"`
}

// PeerStatus is one peer of a group, as the node that holds it sees it.
type PeerStatus struct {
	Group   cluster.GroupID `json:"group"`
	TableID string          `json:"tableId"`
	Leads   bool            `json:"leads"`
	// Changing is set by a leader whose group does not have just the members yet that the
	// catalog gives it.
	Changing bool `json:"changing,omitempty"`
	// Leader is the node that leads the group, as far as the peer knows.
	Leader  cluster.NodeID `json:"leader,omitempty"`
	Term    uint64         `json:"term"`
	Applied uint64         `json:"applied"`
	Items   int64          `json:"items"`
	Bytes   int64          `json:"bytes"`
	// Behind is how many items the partition has still to take into new indexes, if this peer leads.
	Behind int64 `json:"behind,omitempty"`
	// Indexes is how large the indexes are, by their ids.
	Indexes map[uint16]IndexSize `json:"indexes,omitempty"`
	// Retained is the stream and conflict records that the partition keeps.
	Retained Retained `json:"retained,omitzero"`
}

// IndexSize is how many items an index has, and how many bytes it shows of them.
type IndexSize struct {
	Items int64 `json:"items"`
	Bytes int64 `json:"bytes"`
}

// Behind is how many items a partition has still to take into new indexes, if this node leads
// it.
func (n *Node) Behind(g *group.Group) int64 {
	if !g.IsLeader() {
		return 0
	}
	meta := g.Machine().Meta()
	return n.maintenance.BackfillRemaining(&meta)
}

// Status describes this node.
func (n *Node) Status() NodeStatus {
	status := NodeStatus{
		ID:        n.config.ID,
		Region:    n.config.Region,
		Zone:      n.config.Zone,
		Address:   n.config.Address,
		Version:   n.config.Version,
		Reachable: true,
		Catalog:   n.catalog.State().Revision,
		Clock:     n.clock.Status(),

		MaxClusterVersion: n.config.Level,
	}
	if !n.config.InMemory {
		space, room := n.host.Space()
		status.Disk = DiskStatus{FreeBytes: space.Free, TotalBytes: space.Total, Room: room.String(), Key: n.Encryption()}
	}
	for _, g := range n.host.Groups() {
		meta := g.Machine().Meta()
		leader, _ := g.Leader()
		status.Peers = append(status.Peers, PeerStatus{
			Group:    g.ID(),
			TableID:  meta.Table,
			Leads:    g.IsLeader(),
			Changing: g.IsLeader() && !n.hasMembers(g),
			Leader:   leader.Node,
			Term:     g.Term(),
			Applied:  meta.AppliedIndex,
			Items:    meta.Items,
			Bytes:    meta.Bytes,
			Behind:   n.Behind(g),
			Indexes:  indexSizes(&meta),
			Retained: retained(&meta),
		})
	}
	slices.SortFunc(status.Peers, func(a, b PeerStatus) int { return cmp.Compare(a.Group, b.Group) })
	if describe := n.describe.Load(); describe != nil {
		extra, err := json.Marshal((*describe)())
		if err != nil {
			n.logger.Warn("a part of the status is left out", "error", err)
		}
		status.Extra = extra
	}
	return status
}

// Describe makes this node's status include, as Extra, what f returns.
func (n *Node) Describe(f func() any) { n.describe.Store(&f) }

// TableNames lists the region's tables in order of name.
func (n *Node) TableNames() []string { return n.catalog.State().TableNames() }

// Lookup returns a table's record by name. See router.Lookup.
func (n *Node) Lookup(name string) (*catalog.Table, error) { return n.router.Lookup(name) }

func (n *Node) serveStatus(_ cluster.NodeID, _ cluster.GroupID, _ []byte, reply transport.Reply) {
	reply(json.Marshal(n.Status()))
}

// RegionStatus asks every node of the region for its status, in order of id.
func (n *Node) RegionStatus(ctx context.Context) []NodeStatus {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s := n.catalog.State()
	ids := s.NodeIDs()
	all := make([]NodeStatus, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { all[i] = n.statusOf(ctx, s.Nodes[id]) })
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b NodeStatus) int { return strings.Compare(string(a.ID), string(b.ID)) })
	for i := range all {
		if d := s.Leaving(all[i].ID); d != nil {
			all[i].Leaving = string(d.Why)
		}
		all[i].Assigned = assigned(s, all[i].ID)
		if record := s.Nodes[all[i].ID]; record != nil {
			all[i].MaxClusterVersion = cmp.Or(all[i].MaxClusterVersion, record.Level, command.FirstLevel)
		}
	}
	return all
}

func (n *Node) statusOf(ctx context.Context, node *catalog.Node) NodeStatus {
	if node.ID == n.config.ID {
		return n.Status()
	}
	var status NodeStatus
	reply, err := n.transport.CallWait(ctx, node.ID, transport.Control, transport.NodeStatus, cluster.CatalogGroup, nil)
	if err == nil {
		err = json.Unmarshal(reply, &status)
	}
	if err != nil {
		return NodeStatus{ID: node.ID, Region: node.Region, Zone: node.Zone, Address: node.Address}
	}
	return status
}
