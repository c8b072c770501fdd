package replication

import (
	"context"
	"maps"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage/command"
)

// gcRound is the latest tombstone GC round of a partition that this node leads.
type gcRound struct {
	// term is the leader's Raft term. index is a log index by which the round had begun.
	term, number, index uint64
	// onAllPeers is set once all peers have the round. It then survives any rollback that
	// spares one of their disks.
	onAllPeers bool
}

// beginGCRounds begins the region's current GC rounds in the partitions that this node leads.
func (r *Replicator) beginGCRounds(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reconcileEvery)
	defer cancel()
	r.mu.Lock()
	maps.DeleteFunc(r.mu.gcRounds, func(group cluster.GroupID, _ gcRound) bool {
		_, _, leads := r.lead(group)
		return !leads
	})
	r.mu.Unlock()
	missing := false
	for p := range r.led() {
		if err := r.beginGCRound(ctx, p.partition, p.table); err != nil {
			r.config.Logger.Debug("replication: failed to start a tombstone GC round, will retry", "table", p.table.Name, "group", p.group, "error", err)
			return
		}
		// After one failure, skip the rest: they would probably wait for the same node.
		missing = missing || !r.confirmGCRound(ctx, p.partition, p.term, p.group)
	}
}

// beginGCRound begins the region's current round in a partition (see
// globaltable/gc_rounds.go). A partition that lacks a round which all its peers once had
// was rolled back. It may have missed deletes whose tombstones are collected, so the region
// is backfilled again.
func (r *Replicator) beginGCRound(ctx context.Context, p sender.Partition, t *catalog.Table) error {
	self := t.Global.Members[r.config.Self.Region]
	last := p.Meta().GCRounds.Last
	if r.lacksGCRound(p, t) {
		r.config.Logger.Warn("replication: this region was rolled back and will be backfilled again", "table", t.Name, "gc_round", last, "expected_gc_round", self.Turn.After)
		return r.tables.Refill(ctx, t.Global.ID, r.config.Self.Region, self.Version)
	}
	if self.Turn.Began == self.Turn.Base || last >= self.Turn.Began {
		return nil
	}
	result, err := p.Propose(ctx, &command.Command{Kind: command.Turn, Turn: self.Turn.Began})
	if err == nil && result.Err != nil {
		err = result.Err
	}
	return err
}

// lacksGCRound reports whether a partition lacks a round that all its peers once had. It must then send nothing,
// because a replica that has joined since would accept its deleted items.
func (r *Replicator) lacksGCRound(p sender.Partition, t *catalog.Table) bool {
	return p.Meta().GCRounds.Last < t.Global.Members[r.config.Self.Region].Turn.After
}

// confirmGCRound checks and records whether all peers of a partition have its latest round.
func (r *Replicator) confirmGCRound(ctx context.Context, p sender.Partition, term uint64, group cluster.GroupID) bool {
	meta := p.Meta()
	if meta.GCRounds.Last == 0 || r.onAllPeers(group, term, meta.GCRounds.Last) {
		return true
	}
	r.mu.Lock()
	now := r.mu.gcRounds[group]
	if now.term != term || now.number != meta.GCRounds.Last {
		now = gcRound{term: term, number: meta.GCRounds.Last, index: meta.AppliedIndex}
	}
	r.mu.Unlock()
	now.onAllPeers = r.config.Cluster.Everywhere(ctx, group, now.index)
	r.mu.Lock()
	r.mu.gcRounds[group] = now
	r.mu.Unlock()
	return now.onAllPeers
}

// onAllPeers reports whether all peers of a partition are known to have a round.
func (r *Replicator) onAllPeers(group cluster.GroupID, term, number uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.mu.gcRounds[group]
	return t.onAllPeers && t.term == term && t.number >= number
}
