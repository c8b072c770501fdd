package placement

import (
	"github.com/roundtabledb/roundtable/cluster"
)

// Discovery is the part of bootstrap.Directory that this package uses.
type Discovery interface {
	Up() map[cluster.NodeID]bool
}
