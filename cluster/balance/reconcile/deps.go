package reconcile

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	Changed() <-chan struct{}
	Holds(ctx context.Context, group cluster.GroupID, peer cluster.PeerID) (bool, error)
	State() *catalog.State
	Update(ctx context.Context, change func(*catalog.Txn) error) error
}

// Host is the part of host.Host that this package uses.
type Host interface {
	Create(b host.Birth) error
	CreateChild(b host.Birth, parent cluster.GroupID, self cluster.PeerID) error
	CreateEmpty(id cluster.GroupID, self cluster.PeerID) error
	Destroy(id cluster.GroupID) error
	Destroyed(id cluster.GroupID, peer cluster.PeerID) bool
	Group(id cluster.GroupID) (*group.Group, bool)
	Groups() []*group.Group
	Removed(ctx context.Context, g *group.Group, peers []cluster.PeerID) bool
	SlowNode(node cluster.NodeID) bool
	Status(ctx context.Context, id cluster.GroupID, peer cluster.PeerID) (host.Status, error)
}

// Discovery is the part of bootstrap.Directory that this package uses.
type Discovery interface {
	CatalogCandidates() []cluster.PeerID
	PublishCatalog(peers []cluster.PeerID) error
	Up() map[cluster.NodeID]bool
}

// Topology is the part of placement.Planner that this package uses.
type Topology interface {
	Constraint(s *catalog.State) placement.Zones
}

// Leaders is the part of rebalance.LeaderBalancer that this package uses.
type Leaders interface {
	Demand(id cluster.GroupID) (requests uint64, followed bool)
	WorseConnected(s *catalog.State, p *catalog.Partition, id cluster.NodeID) bool
}

// Versions is the part of version.Manager that this package uses.
type Versions interface {
	Adopt(r catalog.Region) error
}

// Repairer is the part of rollback.Repairer that this package uses.
type Repairer interface {
	Orphaned(g *group.Group) bool
	RestoreLostWrites() bool
}

// Gate is the part of handshake.Gate that this package uses.
type Gate interface {
	PinClusterName(s *catalog.State) error
	StillMember(s *catalog.State) bool
}

// Status is the part of status.Collector that this package uses.
type Status interface {
	CollectGroups(ctx context.Context, s *catalog.State) status.GroupSnapshot
}
