package process

import (
	"cmp"
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/node"
)

// deletedTables describes the deleted tables that still retain a stream. home is the status of
// this region's nodes.
func (p *Process) deletedTables(ctx context.Context, home []node.NodeStatus) (tables []TableStatus) {
	clusters := map[*node.Node][]node.NodeStatus{p.node: home}
	for _, at := range p.unions.Deleted() {
		if clusters[at.Node] == nil {
			clusters[at.Node] = at.Node.RegionStatus(ctx)
		}
		status := tableStatus(at.Table, p.node.Region(), clusters[at.Node])
		status.Status = "DELETED"
		tables = append(tables, status)
	}
	slices.SortFunc(tables, func(a, b TableStatus) int { return cmp.Compare(a.Name, b.Name) })
	return tables
}
