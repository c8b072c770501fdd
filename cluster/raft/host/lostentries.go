package host

import (
	"context"
	"errors"

	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// dispensable returns up to which index a peer can do without its entries, once its state is durable. An
// outvoted peer may need them after its snapshot, and the parent of a split for its followers (keepsLog).
func dispensable(state *machine.Partition, log hardLog) uint64 {
	m := state.Meta()
	if m.Split != nil || isOutvoted(log) {
		return 0
	}
	return m.AppliedIndex
}

func (p *prepared) dispensable() uint64 {
	if p.suspended {
		return 0
	}
	return dispensable(p.partition, p.log)
}

// DiscardLost truncates a peer's log past its unreadable entries. A follower that lacks them gets a
// snapshot. It returns the damage if the peer still needs them.
func (h *Host) DiscardLost(ctx context.Context, log *wal.GroupLog) error {
	id := log.ID()
	leave, err := h.peers.enter(id)
	if err != nil {
		return err
	}
	defer leave()
	lost, damage := log.Lost()
	g, running := h.Group(id)
	if damage == nil || !running || g.Withheld() || h.Diverged(id) {
		return damage
	}
	applied := dispensable(g.Machine(), log)
	if lost > applied {
		return damage
	}
	if err := h.checkpoints.now(ctx); err != nil {
		return err
	}
	if lost < applied {
		return h.store.discard(log, lost)
	}
	// Raft needs the term of the last applied entry, and takes it from the state only when it starts.
	h.peers.remove(id)
	return errors.Join(g.Close(), h.store.discard(log, lost), h.restart(id, g))
}

// discardAtStart is DiscardLost for a peer that has not started.
func (st *peerStore) discardAtStart(p prepared, installed bool) error {
	lost, damage := p.log.Lost()
	if damage == nil || installed && !isOutvoted(p.log) { // settle deletes all entries
		return nil
	}
	if lost > p.dispensable() {
		p.log.TrackApplied(p.dispensable) // so that verification refuses the log too
		return damage
	}
	if err := p.check(); err != nil { // an emptied log would pass it
		return err
	}
	if err := st.checkpoints.now(context.Background()); err != nil {
		return err
	}
	return st.discard(p.log, lost)
}

func (st *peerStore) discard(log *wal.GroupLog, lost uint64) error {
	st.logger.Warn("truncating the Raft log past a damaged entry that a checkpoint covers", "group", log.ID(), "index", lost)
	return log.Discard(lost)
}

// checkpoint makes the state durable, and lets the log survive damage to the entries that this covers.
func (h *Host) checkpoint() error {
	err := h.opts.Engine.Checkpoint()
	if err == nil {
		h.opts.Log.Summarize()
		h.sweeps.wake() // a partition may have been emptied
	}
	return err
}
