package globaltable

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// Progress is the replication progress of one partition toward one region.
type Progress struct {
	sender.Status
	// Copied is the backfilled fraction of the partition, from 0 to 1.
	Copied float64 `json:"Copied"`
	// Epoch is a settings epoch that the partition had applied before Status was taken.
	Epoch uint64 `json:"Epoch"`
	// Collected is the time through which the partition may have collected tombstones. 1.0.0 omits it.
	Collected hlc.Timestamp `json:"Collected,omitempty"`
	// Fenced says that clients can no longer change the partition. Unsent estimates how many
	// changes from before the fence the region lacks. It is 0 only if there are none.
	Fenced bool   `json:"Fenced"`
	Unsent uint64 `json:"Unsent"`
}

// StalledTables, in place of a global ID, asks for the progress of one stalled sender per table.
const StalledTables = "*"

// Stalled reports whether the sender has something to send and cannot, or cannot get a checkpoint.
func (p Progress) Stalled() bool {
	return p.Trouble != "" && (p.Pending > 0 || p.Phase != sender.Feed || p.CheckpointFailing)
}

// senderProgress is Options.Progress.
type senderProgress func(ctx context.Context, globalID, remote string) ([]Progress, error)

// How far a region may be behind a partition to pass.
func begun(Progress) bool   { return true }
func done(st Progress) bool { return st.CaughtUp && st.Pending == 0 }

// allSending reports whether every partition of a table has a sender toward a
// region that keeps its changes, and has come far enough.
func (f senderProgress) allSending(ctx context.Context, t *catalog.Table, region string, enough func(Progress) bool) (bool, error) {
	statuses, err := f(ctx, t.Global.ID, region)
	if err != nil {
		return false, err
	}
	ready := map[uint64]bool{}
	for _, st := range statuses {
		if st.Joined == t.Global.Members[region].Version && st.Registered && enough(st) {
			ready[st.Group] = true
		}
	}
	for _, p := range t.Partitions {
		if !ready[uint64(p.Group)] {
			return false, nil
		}
	}
	return len(t.Partitions) > 0, nil
}

// Copied returns the fraction of a table that this region has backfilled to another, from 0
// to 1, or false if it is unknown.
func (m *Manager) Copied(ctx context.Context, t *catalog.Table, region string) (float64, bool) {
	if t.Global == nil {
		return 0, false // the replicas of a strong table are not backfilled
	}
	all, err := m.progress(ctx, t.Global.ID, region)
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
