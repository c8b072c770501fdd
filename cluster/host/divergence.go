package host

import (
	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

// A peer may have committed entries that its group has lost: the disks of others were put
// back, and they went on without this one. Its leader then wants to replace what was
// acknowledged. The peer keeps it, and takes no part in the group. Whoever can tell what
// the state is worth brings it to the group, and then has the peer
// surrender: it tells its leader that its log is empty, and takes the leader's snapshot in
// place of its own state. After a restart all of this begins anew.

// The stages of a contradiction.
const (
	agrees uint32 = iota
	contradicted
	surrendered
)

var errContradicted = storage.Errorf(storage.Unavailable, "host: the peer has diverged: it holds committed entries that its group has lost")

// contradict notes that a leader wants to replace what this node's peer has committed.
func (h *Host) contradict(id cluster.GroupID, index uint64) {
	p := h.probations.of(id)
	if p == nil || !p.stage.CompareAndSwap(agrees, contradicted) {
		return
	}
	h.opts.Logger.Error("this node has acknowledged writes that its region lost in a disk rollback on other nodes; it keeps them and stays out of the group until they are restored",
		"group", id, "from", index)
}

// Contradicted reports whether this node's peer of a group holds what the group has lost.
func (h *Host) Contradicted(id cluster.GroupID) bool {
	p := h.probations.of(id)
	return p != nil && p.stage.Load() != agrees
}

// Surrender has a peer that holds what its group has lost take over the group's state.
// What only it has is gone then.
func (h *Host) Surrender(id cluster.GroupID) {
	if p := h.probations.of(id); p != nil {
		p.stage.CompareAndSwap(contradicted, surrendered)
	}
}

// objects is refuses for a peer whose group has lost what it holds.
func (p *probation) objects(request any) error {
	switch p.stage.Load() {
	case agrees:
		return nil
	case surrendered:
		if a, ok := request.(*raft.AppendEntriesRequest); ok && !transport.IsHeartbeat(a) {
			return transport.ErrStartOver
		}
	}
	return errContradicted
}

// Answers reports whether this node's peer may answer strong reads once it has applied
// what its leader says. One that has started may hold what its group has lost.
func (h *Host) Answers(g *group.Group) bool {
	p := h.probations.of(g.ID())
	return p == nil || p.free() && p.stage.Load() == agrees
}
