package antientropy

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A comparison may take hours, so it tracks its position by key and looks the partitions up
// again at every step. Buckets do not depend on partition boundaries.

// withCurrentPartitions returns t with its latest partitions. The replica set stays the one that
// the comparison began with.
func (r *Repairer) withCurrentPartitions(t *catalog.Table) *catalog.Table {
	now, ok := r.options.Tables.State().TableByID(t.ID)
	if !ok || len(now.Partitions) == 0 {
		return t
	}
	view := *t
	view.Partitions = now.Partitions
	return &view
}

// digest reads from the partition that owns q.From, and returns that partition. If it has split,
// digest waits until the catalog lists its children.
func (r *Repairer) digest(ctx context.Context, t *catalog.Table, q machine.DigestRequest) (*catalog.Partition, machine.Digest, error) {
	for end := time.Now().Add(deliveryTimeout); ; {
		p := r.withCurrentPartitions(t).Find(q.From)
		if p == nil {
			return nil, machine.Digest{}, storage.Errorf(storage.Unavailable, "table %s has no partitions yet", t.Name)
		}
		digest, err := r.options.Tables.Digest(ctx, p, q)
		if storage.KindOf(err) != storage.WrongPartition {
			return p, digest, err
		}
		if time.Now().After(end) {
			return nil, machine.Digest{}, storage.Errorf(storage.Unavailable, "timed out waiting for the split of partition %v", p.Group)
		}
		if !loop.Sleep(ctx, deliveryPollInterval) {
			return nil, machine.Digest{}, context.Cause(ctx)
		}
	}
}

// assignOwners sets each candidate's group to the partition that owns its key now, and returns the
// highest head of each. A child continues its parent's change numbers, so heads stay valid.
func assignOwners(t *catalog.Table, candidates []candidate) map[cluster.GroupID]uint64 {
	heads := map[cluster.GroupID]uint64{}
	for i := range candidates {
		c := &candidates[i]
		c.group = t.Find(c.Key).Group
		heads[c.group] = max(heads[c.group], c.head)
	}
	return heads
}
