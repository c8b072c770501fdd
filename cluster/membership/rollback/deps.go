package rollback

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	Refresh(ctx context.Context) error
	State() *catalog.State
	Update(ctx context.Context, change func(*catalog.Txn) error) error
}

// Transport is the part of transport.Transport that this package uses.
type Transport interface {
	LastIncarnation(id cluster.NodeID) transport.Incarnation
}

// Log is the part of wal.Log that this package uses.
type Log interface {
	Position() uint64
}

// Host is the part of host.Host that this package uses.
type Host interface {
	Diverged(id cluster.GroupID) bool
	Destroy(id cluster.GroupID) error
	SuspectedRollbacks() []host.SuspectedRollback
	Group(id cluster.GroupID) (*group.Group, bool)
	Groups() []*group.Group
	AdoptGroupState(id cluster.GroupID)
}

// Dispatcher is the part of dispatch.Dispatcher that this package uses.
type Dispatcher interface {
	ExecuteAll(ctx context.Context, writes []dispatch.Write) []dispatch.Outcome
	Get(ctx context.Context, t dispatch.Target, key []byte, consistent bool) (layout.Record, error)
}

// Joiner is the part of bootstrap.Joiner that this package uses.
type Joiner interface {
	NodeRecord() *catalog.Node
}

// CatalogClient is the part of catalogrpc.Client that this package uses.
type CatalogClient interface {
	Watch(ctx context.Context, after uint64) (catalog.Delta, error)
}
