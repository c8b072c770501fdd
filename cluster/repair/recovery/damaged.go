package recovery

import (
	"context"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// findDamaged returns the survivors that are marked as damaged, or do not match their counts.
func findDamaged(ctx context.Context, survivors []host.Survivor) (map[cluster.GroupID]cluster.PeerID, error) {
	found := map[cluster.GroupID]cluster.PeerID{}
	for _, s := range survivors {
		damaged := s.Damaged
		if !damaged && !s.Uninitialized {
			var err error
			if damaged, err = miscounted(ctx, s.State); err != nil {
				return nil, fmt.Errorf("count the items of group %v: %w", s.Group, err)
			}
		}
		if damaged {
			found[s.Group] = s.Peer
		}
	}
	return found, nil
}

func miscounted(ctx context.Context, p *machine.Partition) (bool, error) {
	if p.Retired() {
		return false, nil
	}
	snapshot, err := p.Snapshot()
	if err != nil {
		return false, err
	}
	defer snapshot.Close()
	mismatch, err := snapshot.CheckCounts(ctx.Err)
	return mismatch != nil && !mismatch.IndexOnly, err
}

// discardDamagedReplicas gives up the marked partitions that another region can backfill. Deleted items
// may have reappeared in them, and replication would spread those. A node that can start without a
// recovery is refused instead, because it can ask the other regions before it deletes anything.
func (as *Assessor) discardDamagedReplicas(s *catalog.State, survivors []host.Survivor, canStart bool) error {
	self := as.opts.Region
	for i, left := range survivors {
		t, ok := s.TableByID(left.Table)
		if !left.Damaged || !ok || t.Global == nil || !t.Global.Shared(self) {
			continue
		}
		active := func(region string) bool { return t.Global.Members[region].ReplicaStatus() == catalog.ReplicaActive }
		elsewhere := slices.ContainsFunc(t.Global.Others(self), active)
		if canStart && !elsewhere {
			return storage.Validationf("this disk's replica of the global table %[1]s is damaged, and no other replica is ACTIVE: "+
				"start this node, run roundtable replication force-delete %[1]s REGION for each of %[2]v, and recover again", t.Name, t.Global.Others(self))
		}
		if canStart {
			return storage.Validationf("this disk's replica of the global table %[1]s is damaged, and could bring deleted items back in other regions: "+
				"start this node, call DeleteTable here, run roundtable replication force-delete %[1]s %[2]s, and add the replica again", t.Name, self)
		}
		if elsewhere {
			survivors[i].Discard = true
			delete(as.survivors, left.Group)
		}
	}
	return nil
}
