package version

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	Update(ctx context.Context, change func(*catalog.Txn) error) error
}
