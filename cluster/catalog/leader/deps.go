package leader

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	Changed() <-chan struct{}
	State() *catalog.State
}

// Versions is the part of version.Manager that this package uses.
type Versions interface {
	Raise(ctx context.Context, s *catalog.State) error
}

// Rebalancer is the part of rebalance.Rebalancer that this package uses.
type Rebalancer interface {
	Rebalance(ctx context.Context, s *catalog.State) error
	TrackNodes(s *catalog.State)
}

// Tables is the part of lifecycle.Manager that this package uses.
type Tables interface {
	Advance(ctx context.Context, table *catalog.Table) error
	DropExpiredStreams(ctx context.Context, s *catalog.State) error
	StartIdleStreams(ctx context.Context, s *catalog.State) error
}
