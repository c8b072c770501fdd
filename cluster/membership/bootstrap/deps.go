package bootstrap

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	Await(ctx context.Context, ok func(*catalog.State) bool) (*catalog.State, error)
	Born()
	Changed() <-chan struct{}
	State() *catalog.State
	Update(ctx context.Context, change func(*catalog.Txn) error) error
}

// Host is the part of host.Host that this package uses.
type Host interface {
	Create(b host.Birth) error
	Group(id cluster.GroupID) (*group.Group, bool)
}

// Clock is the part of clock.Clock that this package uses.
type Clock interface {
	Await(ctx context.Context) error
	Now() (time.Time, error)
}

// Transport is the part of transport.Transport that a Directory uses.
type Transport interface {
	LastHandshake(id cluster.NodeID) (transport.Handshake, bool)
}

// Versions is the part of version.Manager that this package uses.
type Versions interface {
	Adopt(r catalog.Region) error
}

// Detector is the part of rollback.Detector that this package uses.
type Detector interface {
	Observe(by cluster.NodeID, l transport.Incarnation)
}
