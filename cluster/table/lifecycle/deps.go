package lifecycle

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	Await(ctx context.Context, ok func(*catalog.State) bool) (*catalog.State, error)
	State() *catalog.State
	Update(ctx context.Context, change func(*catalog.Txn) error) error
}

// Dispatcher is the part of dispatch.Dispatcher that this package uses.
type Dispatcher interface {
	Events(ctx context.Context, t dispatch.Target, req dispatch.EventsRequest) (journal.Events, error)
	Get(ctx context.Context, t dispatch.Target, key []byte, consistent bool) (layout.Record, error)
	Page(ctx context.Context, t dispatch.Target, req machine.PageRequest, consistent bool) (machine.Page, error)
}

// Router is the part of router.Router that this package uses.
type Router interface {
	ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome
}

// Vectors is the part of vector.Activation that this package uses.
type Vectors interface {
	Ready(ctx context.Context, t *catalog.Table) bool
}

// Clock is the part of clock.Clock that this package uses.
type Clock interface {
	Now() (time.Time, error)
}

// Topology is the part of placement.Planner that this package uses.
type Topology interface {
	AddAtLeast(t *catalog.Txn, tableID string, minimum int) error
	AddPartitionsLike(t *catalog.Txn, tableID string, like []*catalog.Partition) error
	Down(s *catalog.State) []cluster.NodeID
	RequireRegions(s *catalog.State) error
}
