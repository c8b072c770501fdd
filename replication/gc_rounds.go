package replication

import (
	"context"
	"maps"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage/command"
)

// turn is the last turn of a partition that this node leads.
type turn struct {
	// term is that in which the node leads, and number that of the turn. index is one at
	// which the partition had begun it.
	term, number, index uint64
	// everywhere says that all peers have it. Then whatever disks are put back later, the
	// partition has begun it, as long as one of them is not.
	everywhere bool
}

// beginTurns begins the turns of the region in the partitions that this node leads.
func (r *Replicator) beginTurns(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reconcileEvery)
	defer cancel()
	r.mu.Lock()
	maps.DeleteFunc(r.mu.turns, func(group cluster.GroupID, _ turn) bool {
		_, _, leads := r.config.Cluster.Lead(group)
		return !leads
	})
	r.mu.Unlock()
	missing := false
	for p := range r.led() {
		if err := r.beginTurn(ctx, p.partition, p.table); err != nil {
			r.config.Logger.Debug("replication: failed to start a tombstone GC round, will retry", "table", p.table.Name, "group", p.group, "error", err)
			return
		}
		// With a node missing, others are likely to wait for the same one.
		missing = missing || !r.noteTurn(ctx, p.partition, p.term, p.group)
	}
}

// beginTurn begins the turn in a partition that its region has begun (package globaltable,
// turns.go). A partition that does not know one that all of its peers had was put back to an
// earlier copy. It may have missed deletions that are forgotten, so the region is filled again.
func (r *Replicator) beginTurn(ctx context.Context, p sender.Partition, t *catalog.Table) error {
	self := t.Global.Members[r.config.Self.Region]
	last := p.Meta().Turns.Last
	if last < self.Turn.After {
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

// noteTurn finds out whether all peers of a partition have its last turn.
func (r *Replicator) noteTurn(ctx context.Context, p sender.Partition, term uint64, group cluster.GroupID) bool {
	meta := p.Meta()
	if meta.Turns.Last == 0 || r.everywhere(group, term, meta.Turns.Last) {
		return true
	}
	r.mu.Lock()
	now := r.mu.turns[group]
	if now.term != term || now.number != meta.Turns.Last {
		now = turn{term: term, number: meta.Turns.Last, index: meta.AppliedIndex}
	}
	r.mu.Unlock()
	now.everywhere = r.config.Cluster.Everywhere(ctx, group, now.index)
	r.mu.Lock()
	r.mu.turns[group] = now
	r.mu.Unlock()
	return now.everywhere
}

// everywhere reports whether all peers of a partition are known to have a turn.
func (r *Replicator) everywhere(group cluster.GroupID, term, number uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.mu.turns[group]
	return t.everywhere && t.term == term && t.number >= number
}
