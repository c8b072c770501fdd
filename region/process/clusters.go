package process

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Clusters lists the clusters that the process hosts at this moment.
func (p *Process) Clusters() hosted.List { return p.unions.Clusters() }

// refreshPartitions waits for the newest catalog of the cluster that stores a table, deleted or not.
func (p *Process) refreshPartitions(ctx context.Context, tableID string) error {
	for _, n := range p.Clusters().Nodes() {
		state := n.Catalog().State()
		if _, ok := state.TableByID(tableID); ok || state.Past[tableID] != nil {
			return n.Catalog().Refresh(ctx)
		}
	}
	return nil
}

// requireUpgrade returns an error while a node of this region does not support a cluster version.
func (p *Process) requireUpgrade(level command.ClusterVersion, feature string) error {
	return p.node.Catalog().State().RequireUpgrade(level, feature)
}

// operator runs each operator request on the current list of clusters.
type operator struct{ process *Process }

func (o operator) Decommission(ctx context.Context, id cluster.NodeID, why catalog.Leaving, fewer bool) error {
	return o.process.Clusters().Decommission(ctx, id, why, fewer)
}

func (o operator) Recommission(ctx context.Context, id cluster.NodeID) error {
	return o.process.Clusters().Recommission(ctx, id)
}

func (o operator) CheckStop(ctx context.Context, id cluster.NodeID) (hosted.StopReport, error) {
	report, err := o.process.Clusters().CheckStop(ctx, id)
	if err == nil {
		o.process.checkRestart(ctx, &report)
	}
	return report, err
}

func (o operator) VerifyIndexes(ctx context.Context, table string, from []byte) (router.Verified, error) {
	return service.Use[*gsi.Service](&o.process.env).Verify(ctx, table, from, o.process.Clusters().VerifyIndexes)
}

func (o operator) Purge(ctx context.Context, table string, deleted bool, req command.TrimRequest, deadline time.Time) (uint64, bool, error) {
	return o.process.Clusters().Purge(ctx, table, deleted, req, deadline)
}

func (o operator) Verify(ctx context.Context, table string, progress func(integrity.Verification)) (integrity.Verification, error) {
	return o.process.Clusters().Verify(ctx, table, integrity.VerifyOptions{}, progress)
}

func (o operator) VerifyResuming(run uint64) admin.VerifyFunc {
	return func(ctx context.Context, table string, progress func(integrity.Verification)) (integrity.Verification, error) {
		return o.process.Clusters().Verify(ctx, table, integrity.VerifyOptions{Run: run}, progress)
	}
}

func (o operator) VerifyKeeping(keep string) admin.VerifyFunc {
	return func(ctx context.Context, table string, progress func(integrity.Verification)) (integrity.Verification, error) {
		return o.process.Clusters().Verify(ctx, table, integrity.VerifyOptions{Keep: cluster.NodeID(keep)}, progress)
	}
}

// RemovePolicy is an admin.RemovePolicyFunc. The region's own catalog has the policies of all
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
