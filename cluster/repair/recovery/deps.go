package recovery

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Gate is the part of handshake.Gate that this package uses.
type Gate interface {
	Handshake() transport.Handshake
}

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	Await(ctx context.Context, ok func(*catalog.State) bool) (*catalog.State, error)
	Born()
	State() *catalog.State
	Update(ctx context.Context, change func(*catalog.Txn) error) error
}

// Host is the part of host.Host that this package uses.
type Host interface {
	Checkpoint(ctx context.Context) error
	Group(id cluster.GroupID) (*group.Group, bool)
	Groups() []*group.Group
}

// Clock is the part of clock.Clock that this package uses.
type Clock interface {
	Await(ctx context.Context) error
}

// Versions is the part of version.Manager that this package uses.
type Versions interface {
	Current() command.ClusterVersion
}

// Reconciler is the part of reconcile.Reconciler that this package uses.
type Reconciler interface {
	CreatePeer(p *catalog.Partition, peer cluster.PeerID) error
	Run(ctx context.Context)
}
