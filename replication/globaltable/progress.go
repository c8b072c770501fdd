package globaltable

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/sender"
)

// Progress is the replication progress of one partition toward one region.
type Progress struct {
	sender.Status
	// Copied is the backfilled fraction of the partition, from 0 to 1. Older nodes omit it.
	Copied float64
	// Epoch is a settings epoch that the partition had applied before Status was taken.
	Epoch uint64
	// Fenced says that clients can no longer change the partition. Unsent estimates how many
	// changes from before the fence the region lacks. It is 0 only if there are none.
	Fenced bool
	Unsent uint64
}

// StalledTables, in place of a global ID, asks for the progress of one stalled sender per table.
// Older nodes answer with none.
const StalledTables = "*"

// Stalled reports whether the sender has something to send and cannot, or cannot get a checkpoint.
func (p Progress) Stalled() bool {
	return p.Trouble != "" && (p.Pending > 0 || p.Phase != sender.Feed || p.CheckpointFailing)
}

// Copied returns the fraction of a table that this region has backfilled to another, from 0
// to 1, or false if it is unknown.
func (m *Manager) Copied(ctx context.Context, t *catalog.Table, region string) (float64, bool) {
	if t.Global == nil {
		return 0, false // the replicas of a strong table are not backfilled
	}
	all, err := m.options.Progress(ctx, t.Global.ID, region)
	if err != nil || len(t.Partitions) == 0 {
		return 0, false
	}
	copied := map[uint64]float64{} // two nodes may lead one partition for a moment
	for _, p := range all {
		if p.Joined == t.Global.Members[region].Version {
			copied[p.Group] = max(copied[p.Group], p.Copied)
		}
	}
	sum := 0.0
	for _, p := range t.Partitions {
		sum += copied[uint64(p.Group)]
	}
	return min(sum/float64(len(t.Partitions)), 1), len(copied) > 0
}
