package bootstrap

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// DirectoryCatalog is the part of catalog.Catalog that this package uses.
type DirectoryCatalog interface {
	State() *catalog.State
}

// DirectoryTransport is the part of transport.Transport that this package uses.
type DirectoryTransport interface {
	LastHandshake(id cluster.NodeID) (transport.Handshake, bool)
}
