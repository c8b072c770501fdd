package handshake

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	State() *catalog.State
	Update(ctx context.Context, change func(*catalog.Txn) error) error
}

// CatalogPeer is the part of group.Group that this package uses.
type CatalogPeer interface {
	Configuration() (group.Configuration, error)
	Members() ([]group.Member, error)
}

// Transport is the part of transport.Transport that this package uses.
type Transport interface {
	LastHandshake(id cluster.NodeID) (transport.Handshake, bool)
}

// Discovery is the part of bootstrap.Directory that this package uses.
type Discovery interface {
	Alive() []gossip.Meta
	RegionID() string
	Running(known *catalog.Node) bool
}
