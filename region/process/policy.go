package process

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
)

// RemovePolicy is a admin.RemovePolicyFunc. The region's own catalog has the policies of all
// kinds of table, so it needs no other region.
func (o operator) RemovePolicy(ctx context.Context, table, stream string) error {
	return o.process.node.Catalog().Update(ctx, func(t *catalog.Txn) error {
		switch {
		case t.RemovePolicy(table, stream):
			return nil
		case stream != "":
			return storage.Errorf(storage.ResourceNotFound, "no resource policy found for stream %q of table %q", stream, table)
		}
		return storage.Errorf(storage.ResourceNotFound, "no resource policy found for table %q", table)
	})
}
