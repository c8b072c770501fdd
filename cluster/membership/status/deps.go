package status

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	State() *catalog.State
}

// Host is the part of host.Host that this package uses.
type Host interface {
	Unreadable(cluster.GroupID) bool
	MayServeReads(g *group.Group) bool
	DiskLatency() wal.Latency
	Group(id cluster.GroupID) (*group.Group, bool)
	Groups() []*group.Group
	RefusedSnapshots() []cluster.GroupID
	Space() (engine.Space, engine.SpaceState)
}

// Clock is the part of clock.Clock that this package uses.
type Clock interface {
	Status() clock.Status
}

// Maintenance is the part of maintenance.Scheduler that this package uses.
type Maintenance interface {
	BackfillRemaining(m *layout.Meta) int64
}

// Topology is the part of placement.Planner that this package uses.
type Topology interface {
	Regions(s *catalog.State) placement.Zones
}
