package integrity

import (
	"context"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// This file accepts a copy that does not match its counts, at the operator's request. Its holders correct
// their counts and all other peers are rebuilt, so snapshots, splits and hashes need no exception.

// correctWinners has the winners correct their counts, if they fail their check. This node goes last,
// because as the leader it may then commit a split, which depends on the counts.
func (c *comparison) correctWinners(ctx context.Context, winners []cluster.NodeID) error {
	for _, local := range []bool{false, true} {
		for _, v := range c.present() {
			node := v.peer.Node
			if (node == c.opts.ID) != local || v.Digest.Mismatch == nil || !slices.Contains(winners, node) {
				continue
			}
			if _, err := c.call(ctx, node, c.group.ID(), request{Op: opCorrect, ID: c.id}); err != nil {
				return fmt.Errorf("node %s has not corrected its counts: %w", node, err)
			}
		}
	}
	return nil
}

// correct serves opCorrect.
func (c *Checker) correct(id cluster.GroupID, req request) error {
	job, err := c.renew(id, req)
	if err != nil {
		return err
	}
	correction := job.correction.Swap(nil)
	if correction == nil {
		return errForgotten
	}
	return c.accept(job.peer, correction)
}

// correctAlone corrects the counts of a group's only voter.
func (c *comparison) correctAlone(ctx context.Context) error {
	snapshot, err := c.group.Machine().Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Close()
	correction, err := c.group.Machine().Recount(snapshot, c.whileViewAllowed(c.group, c.pace(ctx, c.group)))
	if err != nil {
		return err
	}
	return c.accept(c.group, correction)
}

func (c *Checker) accept(g *group.Group, correction *machine.Correction) error {
	mismatch := g.Machine().CountMismatch()
	if err := c.opts.Host.CorrectCounts(g, correction); err != nil {
		return err
	}
	c.noteCounts(g, nil)
	c.opts.Logger.Warn("corrected a peer's counts to match its items, as the operator has requested", "group", g.ID(), "detail", mismatch)
	c.opts.Events.Emit(cluster.Event{Kind: cluster.RepairEvent, Group: g.ID()},
		"An operator has accepted the copy of partition %v on node %s, and its counts were corrected.", g.ID(), c.opts.ID)
	return nil
}
