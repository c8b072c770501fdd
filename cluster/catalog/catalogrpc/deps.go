package catalogrpc

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Host is the part of host.Host that this package uses.
type Host interface {
	Group(id cluster.GroupID) (*group.Group, bool)
}

// Dispatcher is the part of dispatch.Dispatcher that this package uses.
type Dispatcher interface {
	Execute(ctx context.Context, t dispatch.Target, cmd *command.Command) (command.Result, error)
	Get(ctx context.Context, t dispatch.Target, key []byte, consistent bool) (layout.Record, error)
}

// Discovery is the part of bootstrap.Directory that this package uses.
type Discovery interface {
	CatalogCandidates() []cluster.PeerID
}

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	State() *catalog.State
	WatchChanges(ctx context.Context, after uint64) (catalog.Page, error)
	WatchPage(ctx context.Context, after catalog.Cursor) (catalog.Page, error)
}
