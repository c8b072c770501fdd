package readiness

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	State() *catalog.State
}

// Host is the part of host.Host that this package uses.
type Host interface {
	Group(id cluster.GroupID) (*group.Group, bool)
	Groups() []*group.Group
}

// Repairer is the part of rollback.Repairer that this package uses.
type Repairer interface {
	Explain(id cluster.GroupID) string
}

// Gate is the part of handshake.Gate that this package uses.
type Gate interface {
	CheckSplitBrain(s *catalog.State) error
}

// Status is the part of status.Collector that this package uses.
type Status interface {
	Region(ctx context.Context) []status.Node
	Voters(id cluster.GroupID) ([]cluster.PeerID, error)
}
