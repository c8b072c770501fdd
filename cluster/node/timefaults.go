package node

import (
	"context"
	"maps"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/repair/versionreset"
)

// ClockReport describes the node as it is now. TTLSuspended includes the tables of its embedded nodes.
func (n *Node) ClockReport() status.ClockReport {
	r := n.time.report()
	for _, embedded := range n.processNodes()[1:] {
		maps.Copy(r.TTLSuspended, embedded.time.report().TTLSuspended)
	}
	return r
}

// ResetVersions gives present versions to the items of a table whose versions are far in the future.
// It continues a pass over the table from a position, nil for the start, until the deadline. The table
// is clean once a whole pass has changed nothing. maxSkew is how far ahead of its clock the region
// accepts replicated versions.
func (n *Node) ResetVersions(ctx context.Context, table string, from []byte, maxSkew time.Duration, deadline time.Time) (versionreset.Progress, error) {
	o := versionreset.Options{Region: n.config.Region, Router: n.router, Clock: n.clock, MaxSkew: maxSkew, Budget: n.BackgroundBudget()}
	return versionreset.Run(ctx, o, table, from, deadline)
}
