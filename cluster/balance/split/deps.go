package split

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	Await(ctx context.Context, ok func(*catalog.State) bool) (*catalog.State, error)
	Changed() <-chan struct{}
	Refresh(ctx context.Context) error
	State() *catalog.State
	Update(ctx context.Context, change func(*catalog.Txn) error) error
}

// Host is the part of host.Host that this package uses.
type Host interface {
	Checkpoint(ctx context.Context) error
	Established(ctx context.Context, id cluster.GroupID, peers []cluster.PeerID) bool
	Everywhere(ctx context.Context, g *group.Group, index uint64, peers []cluster.PeerID) bool
	Group(id cluster.GroupID) (*group.Group, bool)
	Groups() []*group.Group
}
