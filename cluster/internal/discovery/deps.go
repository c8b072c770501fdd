package discovery

import (
	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	State() *catalog.State
}

// Transport is the part of transport.Transport that this package uses.
type Transport interface {
	Heard(id cluster.NodeID) (transport.Greeting, bool)
}
