package rebalance

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/load"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	State() *catalog.State
	Update(ctx context.Context, change func(*catalog.Txn) error) error
}

// Host is the part of host.Host that this package uses.
type Host interface {
	Groups() []*group.Group
	SlowNode(node cluster.NodeID) bool
	Status(ctx context.Context, id cluster.GroupID, peer cluster.PeerID) (host.Status, error)
	TightNode(node cluster.NodeID) bool
}

// Discovery is the part of bootstrap.Directory that this package uses.
type Discovery interface {
	Up() map[cluster.NodeID]bool
}

// Topology is the part of placement.Planner that this package uses.
type Topology interface {
	NodeZones(s *catalog.State) map[cluster.NodeID]string
	Constraint(s *catalog.State) placement.Zones
}

// Status is the part of status.Collector that this package uses.
type Status interface {
	CollectGroups(ctx context.Context, s *catalog.State) status.GroupSnapshot
}

// Dispatcher is the part of dispatch.Dispatcher that this package uses.
type Dispatcher interface {
	Demand() map[dispatch.Origin]int
}

// Load is the part of load.Tracker that this package uses.
type Load interface {
	Latest() *load.Snapshot
}
