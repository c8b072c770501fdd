package host

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A peer diverges when it has committed entries that its group has lost: the other peers'
// disks were rolled back, and they continued without it. Its leader then tries to overwrite
// acknowledged entries. The peer keeps them and stays out of the group. A higher layer
// restores the peer's data to the group and calls AdoptGroupState. The peer then reports an empty
// log, and replaces its state with the leader's snapshot. The stage is not persisted, so a
// restart repeats the process.

// The stages of divergence.
const (
	notDiverged uint32 = iota
	diverged
	awaitingSnapshot
)

var errDiverged = storage.Errorf(storage.Unavailable, "host: the peer has diverged: it holds committed entries that its group has lost")

// markDiverged records that a leader tried to overwrite entries that the local peer has committed.
func (ps *guardSet) markDiverged(id cluster.GroupID, index uint64) {
	if g, ok := ps.poller.running(id); ok && g.Withheld() {
		return // its state is wrong, and must not be merged into the group
	}
	p := ps.of(id)
	if p == nil || !p.stage.CompareAndSwap(notDiverged, diverged) {
		return
	}
	ps.logger.Error("this node has acknowledged writes that its region lost in a disk rollback on other nodes; it keeps them and stays out of the group until they are restored",
		"group", id, "from", index)
}

// contradicts reports whether a current leader's snapshot is of a history that lacks entries which a peer has
// committed, and an index at which they differ. Neither side needs those entries in its log.
func (o *offer) contradicts(snapshot layout.Meta, g *group.Group) (index uint64, ok bool) {
	own := g.LastCommitted()
	known := append(slices.Clip(o.history), group.End{Term: snapshot.AppliedTerm, Index: snapshot.AppliedIndex})
	i := slices.IndexFunc(known, own.Conflicts)
	if i < 0 || o.term < g.Term() {
		return 0, false
	}
	return min(known[i].Index, own.Index), true
}

// Diverged reports whether the local peer has diverged from its group.
func (h *Host) Diverged(id cluster.GroupID) bool {
	p := h.guards.of(id)
	return p != nil && p.stage.Load() != notDiverged
}

// AdoptGroupState lets a diverged peer adopt the group's state. Data that only this peer has is lost.
func (h *Host) AdoptGroupState(id cluster.GroupID) {
	if p := h.guards.of(id); p != nil {
		p.stage.CompareAndSwap(diverged, awaitingSnapshot)
	}
}

// rejectIfDiverged rejects Raft requests while the peer is diverged.
func (p *rollbackGuard) rejectIfDiverged(request any) error {
	switch p.stage.Load() {
	case notDiverged:
		return nil
	case awaitingSnapshot:
		if a, ok := request.(*raft.AppendEntriesRequest); ok && !transport.IsHeartbeat(a) {
			return transport.ErrStartOver
		}
	}
	return errDiverged
}

// MayServeReads reports whether the local peer may serve strong reads once it has applied the
// leader's read index. A restarted peer may have diverged without knowing it yet.
func (h *Host) MayServeReads(g *group.Group) bool {
	p := h.guards.of(g.ID())
	return p == nil || p.unrestricted() && p.stage.Load() == notDiverged
}
