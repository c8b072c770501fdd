package globaltable

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/sender"
)

// Progress is how far the sender of a partition toward a region is.
type Progress struct {
	sender.Status
	// Copied is how much of the partition the region has been shipped since it joined, from 0 to 1.
	// Nodes of earlier versions do not say.
	Copied float64
	// Epoch is a settings epoch that the partition had applied before Status was taken.
	Epoch uint64
	// Fenced says that clients can no longer change the partition. Unsent estimates how many
	// changes from before the fence the region lacks. It is 0 only if there are none.
	Fenced bool
	Unsent uint64
}

// Copied is how much of a table this region has shipped to another since that joined, from 0 to 1.
// It is false if nobody can tell.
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
	for _, part := range copied {
		sum += part
	}
	return min(sum/float64(len(t.Partitions)), 1), len(copied) > 0
}
