package host

import (
	"fmt"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A snapshot copies the faults of its sender, so the receiver is no evidence that the sender is right.
// A peer is independent if it has applied every entry itself since its group was created, or since all
// voters last compared equal.
//
// The hard state names the keyspace for which that holds. Every snapshot goes into a new keyspace, so
// it voids the mark, even if a release that ignores the mark installs it.
var keyIndependent = []byte("IndependentKeyspace")

// Independent reports whether a peer's state is known not to be an unconfirmed copy of another's.
func (h *Host) Independent(g *group.Group) bool {
	return h.store.independent(g.ID(), g.Machine().Keyspace())
}

func (st *peerStore) independent(id cluster.GroupID, ks layout.Keyspace) bool {
	log, ok := st.log.Lookup(id)
	if !ok {
		return false
	}
	marked, err := log.GetUint64(keyIndependent)
	return err == nil && marked == uint64(ks)
}

// MarkIndependent records that a peer has compared equal to all voters of its group.
func (h *Host) MarkIndependent(g *group.Group) error {
	leave, err := h.peers.enter(g.ID())
	if err != nil {
		return err
	}
	defer leave()
	log, hasLog := h.opts.Log.Lookup(g.ID())
	if now, _ := h.Group(g.ID()); now != g || !hasLog {
		return nil // the state that was compared is gone
	}
	return log.SetUint64(keyIndependent, uint64(g.Machine().Keyspace()))
}

// CorrectCounts makes a peer's counts match its items. The peer stops being independent, so that it
// cannot outvote a complete one that is absent now.
func (h *Host) CorrectCounts(g *group.Group, c *machine.Correction) error {
	leave, err := h.peers.enter(g.ID())
	if err != nil {
		return err
	}
	defer leave()
	log, hasLog := h.opts.Log.Lookup(g.ID())
	if now, _ := h.Group(g.ID()); now != g || !hasLog || g.Withheld() {
		return storage.Errorf(storage.Unavailable, "host: the peer of group %v has changed since it was counted", g.ID())
	}
	if err := log.SetUint64(keyIndependent, 0); err != nil {
		return err
	}
	return g.Machine().CorrectCounts(c)
}

// markOrigin marks a new peer as independent if it is an initial peer of a new table, or has split
// from an independent one.
func (st *peerStore) markOrigin(p prepared) error {
	m, ks := p.partition.Meta(), p.partition.Keyspace()
	if m.AppliedIndex != birthIndex || m.Parent != 0 && !st.independent(cluster.GroupID(m.Parent), ks) {
		return nil
	}
	if err := p.log.SetUint64(keyIndependent, uint64(ks)); err != nil {
		return fmt.Errorf("group %v: record the origin of peer %v: %w", p.id, p.self, err)
	}
	return nil
}
