package host

import (
	"log/slog"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage"
)

// A sole voter needs no vote, so it leads as soon as it starts. If its disk was restored from before
// the group grew, it writes a second history under terms that the group has used too, and Raft would
// splice the two. Either may hold acknowledged writes, so the node stops and an operator chooses.
// A mark in the hard state keeps it from starting again, except for a forced recovery.

var keyFenced = []byte("Fenced")

var errFenced = storage.Validationf("this disk was restored from a time when the node was the only voter, and the region has grown since. " +
	"To keep the other nodes' data, start this node with their --seeds and --expect, and an empty data directory. " +
	"To keep this disk's data instead, stop them and run roundtable recover here")

// unchecked reports whether a peer on a rolled-back disk was verified only because it knows no other
// voter. The node stays suspected meanwhile, since the voters that it has forgotten may be down.
func (p *rollbackGuard) unchecked(g *group.Group) bool {
	return p.suspected() && p.state.Load().alone && g != nil && soleVoter(g)
}

// fence stops a node whose disk must not start again.
type fence struct {
	// tasks must outlast the groups, whose requests raise the fence.
	tasks  *taskGroup
	logger *slog.Logger
	fatal  func(error)
}

// refuseIfFenced stops the node if a request shows an unchecked peer that its group has other voters.
func (f *fence) refuseIfFenced(p prepared, guard *rollbackGuard, g *group.Group, request any, own bool) error {
	if guard.fenced.Load() {
		return errRollbackCheck
	}
	switch request.(type) {
	case *raft.AppendEntriesRequest, *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
	default:
		return nil
	}
	if own || !guard.unchecked(g) {
		return nil
	}
	f.raise(p, guard)
	return errRollbackCheck
}

// raise marks the peer's hard state and stops the node, once per guard. It does not block.
func (f *fence) raise(p prepared, guard *rollbackGuard) {
	if guard.fenced.CompareAndSwap(false, true) {
		f.tasks.wg.Go(func() {
			if err := p.log.SetUint64(keyFenced, 1); err != nil {
				f.logger.Error("failed to record that this disk must not start again", "group", p.id, "error", err)
			}
			f.fatal(errFenced)
		})
	}
}

func isFenced(p prepared) bool {
	mark, _ := p.log.GetUint64(keyFenced) // 0 if there is none
	return mark != 0
}

// unfence lets a peer start again after a forced recovery.
func unfence(p prepared) error {
	if !isFenced(p) {
		return nil
	}
	return p.log.SetUint64(keyFenced, 0)
}
