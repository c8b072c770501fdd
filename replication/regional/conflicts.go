package regional

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/replication"
)

var _ replication.ConflictLog = (*Node)(nil)

// Conflicts implements replication.ConflictLog.
func (r *Node) Conflicts(ctx context.Context, table, from string) (router.ConflictPage, error) {
	return r.node.Router().Conflicts(ctx, table, from)
}
