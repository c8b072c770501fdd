package host

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// An outvoted peer has a state that differs from that of a majority at the same index. Its log and
// votes are sound, so it keeps them and goes on voting for others. But its partition is closed, it
// campaigns only to relay its log, and it answers entries as if that were empty, so the leader sends a snapshot.
// A mark in the hard state keeps it so across restarts, until the snapshot is durable.

var keyOutvoted = []byte("Outvoted")

// The values of keyOutvoted. Earlier releases treat both alike.
const (
	markOutvoted    = 1
	markQuarantined = 2
)

var errOutvoted = storage.Errorf(storage.Unavailable, "host: the peer's state is unreadable or differs from its group's, and has not been rebuilt yet")

// Outvote takes a running peer out of service until the leader's snapshot has replaced its state.
// Without rebuild, it accepts no snapshot before the node restarts.
func (h *Host) Outvote(ctx context.Context, g *group.Group, rebuild bool) error {
	id := g.ID()
	leave, err := h.peers.enter(id)
	if err != nil {
		return err
	}
	defer leave()
	log, hasLog := h.opts.Log.Lookup(id)
	if now, ok := h.Group(id); !ok || now != g || !hasLog || isQuarantined(log) || h.Diverged(id) {
		return storage.Errorf(storage.Unavailable, "host: the peer of group %v has changed since it was compared", id)
	}
	h.guards.of(id).noRebuild.Store(!rebuild)
	return h.mark(ctx, g, log, markOutvoted)
}

// mark durably withholds a peer and restarts it. The caller has entered its slot.
func (h *Host) mark(ctx context.Context, g *group.Group, log *wal.GroupLog, mark uint64) error {
	id := g.ID()
	g.Withhold()
	if err := log.SetUint64(keyOutvoted, mark); err != nil {
		err = fmt.Errorf("host: group %v: mark the peer for a rebuild: %w", id, err)
		h.opts.Fatal(err) // the log has failed
		return err
	}
	if g.IsLeader() {
		_ = g.TransferLeadership(ctx, cluster.PeerID{}) // otherwise the others hold an election
	}
	h.peers.remove(id)
	return errors.Join(g.Close(), h.restart(id, g))
}

// Outvoted reports whether the local peer of a group waits for a snapshot because of Outvote.
func (h *Host) Outvoted(id cluster.GroupID) bool {
	log, ok := h.opts.Log.Lookup(id)
	return ok && isOutvoted(log) && !isQuarantined(log)
}

func isOutvoted(log hardLog) bool {
	mark, _ := log.GetUint64(keyOutvoted) // 0 if there is none
	return mark != 0
}

func isQuarantined(log hardLog) bool {
	mark, _ := log.GetUint64(keyOutvoted) // 0 if there is none
	return mark == markQuarantined
}

// rejectAsWithheld returns why a withheld peer takes no part in a Raft request, or nil.
func (p *rollbackGuard) rejectAsWithheld(request any, own, marked bool) error {
	switch r := request.(type) {
	case *raft.AppendEntriesRequest:
		if transport.IsHeartbeat(r) {
			return nil
		}
		if marked && !p.noRebuild.Load() {
			return transport.ErrStartOver
		}
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
		if !own || p.mayRelay.Load() {
			return nil
		}
	}
	return errOutvoted
}

// judgeAsOutvoted is judge for an outvoted peer. It takes any snapshot that leaves no gap before the
// entries that it has acknowledged.
func (r *snapshotReceiver) judgeAsOutvoted(o offer, snapshot, own layout.Meta, log hardLog) (needed bool, answer []byte, err error) {
	if p := r.guards.of(o.group); p == nil || p.noRebuild.Load() || !isOutvoted(log) {
		return false, nil, errOutvoted
	}
	first, err := log.FirstIndex()
	if err != nil {
		return false, nil, err
	}
	if snapshot.AppliedIndex < own.AppliedIndex && (first == 0 || first > snapshot.AppliedIndex+1) {
		// Not Unavailable: the leader must take a newer snapshot instead of retrying this one.
		return false, nil, storage.Errorf(storage.Internal, "host: the snapshot ends before the log of the outvoted peer begins")
	}
	return judge(o, snapshot, own, log, true)
}

// continues reports whether a log has the entries that follow a state.
func continues(log hardLog, state layout.Meta) (bool, error) {
	first, err := log.FirstIndex()
	if err != nil || first == state.AppliedIndex+1 {
		return err == nil, err
	}
	term, known, err := termAt(state.AppliedIndex, layout.Meta{}, log)
	return known && term == state.AppliedTerm, err
}

// reinstate returns an outvoted peer to service as it is, because it is the last copy of its group.
func (st *peerStore) reinstate(id cluster.GroupID, log *wal.GroupLog) error {
	if !isOutvoted(log) {
		return nil
	}
	st.logger.Warn("recovering a group from a peer whose state was damaged or differed from the other peers'; it may lack writes", "group", id)
	return log.SetUint64(keyOutvoted, 0)
}
