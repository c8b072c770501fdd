package replication

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// fenceName names the write fence of one membership of this region. Names sort by age, so a
// leader with a stale catalog never removes a fence that it has not learned of.
func fenceName(self catalog.Member) string {
	return fmt.Sprintf("%s%016x", machine.FencePrefix, uint64(self.Version.Time))
}

// updateFences fences the partitions of draining replicas that this node leads, and removes the
// fences of drains that were canceled.
func (r *Replicator) updateFences(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reconcileEvery)
	defer cancel()
	for p := range r.led() {
		if err := updateFence(ctx, p.partition, p.table.Global, r.config.Self.Region); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
			r.config.Logger.Warn("replication: failed to update a write fence, will retry", "table", p.table.Name, "group", p.group, "error", err)
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// updateFence seals the fence with the name of the replica set. It is sealed again when another
// region leaves, because what that region handed over must be passed on as well.
func updateFence(ctx context.Context, p sender.Partition, g *catalog.Global, region string) error {
	self := g.Members[region]
	consumers, err := p.Consumers()
	if err != nil || !self.Present {
		return err
	}
	var changes []command.ConsumerChange
	current := fenceName(self)
	if self.Drain.Started && string(consumers[current].State) != g.ReplicaSetID() {
		changes = append(changes, command.ConsumerChange{Name: current, Op: command.Register, State: []byte(g.ReplicaSetID())})
	}
	for name := range consumers {
		if strings.HasPrefix(name, machine.FencePrefix) && name < current {
			changes = append(changes, command.ConsumerChange{Name: name, Op: command.Remove})
		}
	}
	for _, change := range changes {
		result, err := p.Propose(ctx, &command.Command{Kind: command.Consumer, Consumer: change})
		if err != nil {
			return err
		}
		if result.Err != nil {
			return result.Err
		}
	}
	return nil
}

// measureDrain fills in how far a sender is from the partition's fence.
func (s *running) measureDrain(p *globaltable.Progress, region string) {
	consumers, err := s.partition.Consumers()
	if err != nil {
		return
	}
	p.Unsent = p.Pending
	fence := consumers[fenceName(s.table.Global.Members[region])]
	if p.Fenced = string(fence.State) == p.Set; p.Fenced {
		p.Unsent = fence.Seq - min(p.Acked, fence.Seq)
		if p.Foreign > 0 {
			// Pending was measured before the fence was read, so it may lack the last writes.
			p.Unsent = min(p.Unsent, s.partition.Head()-p.Acked-p.Foreign)
		}
	}
	if p.Phase != sender.Feed {
		meta := s.partition.Meta()
		p.Unsent += max(1, uint64((1-p.Copied)*float64(meta.Items+meta.Tombstones)))
	}
}
