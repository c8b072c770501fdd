package archiver

import (
	"cmp"
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
)

// holdCopier copies the region's holds on a strong table into the record of the multi-region cluster
// that has its partitions, because that cluster does not see the region's catalog.
type holdCopier struct {
	localRegion
	clusters func() hosted.List
}

// holdStored copies the holds of one table.
func (h *holdCopier) holdStored(ctx context.Context, t *catalog.Table) error {
	at, err := h.clusters().Locate(t)
	if err != nil || t.Local() {
		return err
	}
	return h.copyHolds(ctx, at, t)
}

// syncHolds copies the holds of all strong tables, and releases those of deleted replicas.
func (h *holdCopier) syncHolds(ctx context.Context) (first error) {
	embedded := h.clusters().Nodes()[1:]
	if len(embedded) == 0 {
		return nil
	}
	replicas := map[string]*catalog.Table{}
	for _, t := range h.storedTables() {
		if !t.Local() {
			replicas[t.Strong.ID] = t
		}
	}
	for _, n := range embedded {
		first = cmp.Or(first, within(ctx, requestTimeout, func(ctx context.Context) (first error) {
			for _, stored := range n.Catalog().State().Tables {
				first = cmp.Or(first, ignore(h.copyHolds(ctx, hosted.Located{Table: stored, Node: n}, replicas[stored.ID]), ErrTableNotFound))
			}
			return first
		}))
	}
	return first
}

// copyHolds updates the cluster's record from t, which is nil if the region has no replica. A destination
// holds the partitions as a running backup does.
func (h *holdCopier) copyHolds(ctx context.Context, at hosted.Located, t *catalog.Table) error {
	pitrHold, backupHold := catalog.RegionHold("pitr", h.region), catalog.RegionHold("backup", h.region)
	pitr, backup := t != nil && t.PITR != nil, t != nil && (len(t.Holds) > 0 || t.HasDestinations())
	if slices.Contains(at.Table.Holds, pitrHold) == pitr && slices.Contains(at.Table.Holds, backupHold) == backup {
		return nil
	}
	_, err := updateTable(ctx, at.Node.Catalog(), at.Table.ID, func(stored *catalog.Table) error {
		stored.SetHold(pitrHold, pitr)
		stored.SetHold(backupHold, backup)
		return nil
	})
	return err
}
