package host

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// snapshotStall is how long an attempt may wait for the receiver to take a chunk, or to answer.
const snapshotStall = 5 * time.Minute

// SnapshotStats counts a host's snapshot traffic since it was opened.
type SnapshotStats struct {
	SentBytes, ReceivedBytes uint64
	// Resumed counts the incoming transfers that continued an interrupted one, and Installed those
	// that were completed.
	Resumed, Installed uint64
}

// SnapshotStats returns the current counts.
func (h *Host) SnapshotStats() SnapshotStats {
	r := h.receiver
	return SnapshotStats{SentBytes: h.sender.sent.Load(), ReceivedBytes: r.received.Load(), Resumed: r.resumed.Load(), Installed: r.installed.Load()}
}

// snapshotSender sends the snapshots of the groups that a node leads.
type snapshotSender struct {
	peers     *peerSet
	transport *transport.Transport
	bandwidth *Bandwidth
	// status is Host.Status.
	status func(context.Context, cluster.GroupID, cluster.PeerID) (Status, error)
	// savedPercent is Host.savedPercent.
	savedPercent func() uint64
	logger       *slog.Logger

	slots snapshotSlots
	sent  atomic.Uint64 // bytes
}

// forGroup serves raft's InstallSnapshot for a group led here. It sends
// the very snapshot that raft has opened, because raft goes on right after it.
// The transport calls it again after an interruption.
func (s *snapshotSender) forGroup(id cluster.GroupID) transport.SnapshotSender {
	return func(ctx context.Context, target cluster.PeerID, req *raft.InstallSnapshotRequest) (*raft.InstallSnapshotResponse, error) {
		g, ok := s.peers.get(id)
		if !ok {
			return nil, errClosed
		}
		if g.Withheld() {
			return nil, errOutvoted
		}
		if err := g.Machine().CheckCopyable(); err != nil {
			return nil, storage.Errorf(storage.Unavailable, "host: cannot send a snapshot of group %v: %w", id, err)
		}
		transfer, ctx, err := g.BeginTransfer(ctx, req.LastLogIndex)
		if err != nil {
			return nil, err
		}
		defer transfer.Release()
		snapshot := transfer.Snapshot()
		reached := snapshot.Reached()
		o := offer{group: id, replica: target.Replica, term: req.Term, resumable: true, machine: snapshot.Header()}
		o.history, _ = g.TermHistory(req.LastLogIndex) // an unreadable entry may be the reason for this snapshot
		o.journalBytes, o.savedPercent = g.JournalBytes(), s.savedPercent()
		resp, err := s.send(ctx, target.Node, o, transfer)
		mismatch, damaged := errors.AsType[*layout.CountMismatch](err)
		switch {
		case damaged:
			g.Machine().SetCountMismatch(mismatch) // the integrity checker has the peer rebuilt
		case err == nil && resp.Success:
			transfer.Delivered(func(ctx context.Context) (uint64, error) {
				status, err := s.status(ctx, id, target)
				return status.LastIndex, err
			})
		case err == nil:
		case ctx.Err() != nil:
			err = context.Cause(ctx)
		case storage.KindOf(err) == storage.Ambiguous && snapshot.Reached() > reached:
			err = fmt.Errorf("%w: %w", transport.ErrSnapshotInterrupted, err)
		}
		if err != nil {
			return nil, fmt.Errorf("host: send snapshot of group %v to %v: %w", id, target, err)
		}
		return resp, nil
	}
}

// send makes one attempt. It first asks the receiver where to start.
func (s *snapshotSender) send(ctx context.Context, to cluster.NodeID, o offer, transfer *group.Transfer) (*raft.InstallSnapshotResponse, error) {
	snapshot := transfer.Snapshot()
	slots := s.slots.of(o.group, o.size(snapshot.Meta()))
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(snapshotStall, func() {
		s.logger.Warn("a snapshot has stalled and will be retried; check the receiver's disk and --snapshot-bandwidth",
			"group", o.group, "peer_node", to, "after", snapshotStall)
		cancel()
	})
	defer stalled.Stop()
	snapshot.OnProgress(func() error {
		stalled.Reset(snapshotStall)
		return context.Cause(ctx)
	})
	exchange := func(chunks iter.Seq2[[]byte, error]) (installReply, error) {
		answer, err := s.transport.SendSnapshot(ctx, to, o.append(nil), chunks)
		if err != nil {
			return installReply{}, err
		}
		return decodeInstallReply(answer)
	}
	o.first = askPosition
	position, err := exchange(func(func([]byte, error) bool) {})
	if err != nil || !position.incomplete {
		return &position.InstallSnapshotResponse, err
	}
	o.first = position.next
	reply, err := exchange(s.paced(ctx, snapshot.Chunks(o.first), stalled, transfer))
	if err == nil && reply.incomplete {
		err = storage.Errorf(storage.Unavailable, "the receiver expects chunk %d instead of %d", reply.next, o.first)
	}
	return &reply.InstallSnapshotResponse, err
}

// paced limits and counts outgoing chunks. Each restarts the timer.
func (s *snapshotSender) paced(ctx context.Context, chunks iter.Seq2[[]byte, error], stalled *time.Timer, transfer *group.Transfer) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for chunk, err := range chunks {
			if err == nil {
				err = s.bandwidth.out.wait(ctx, len(chunk))
			}
			if !yield(chunk, err) || err != nil {
				return
			}
			stalled.Reset(snapshotStall)
			transfer.Sent(len(chunk))
			s.sent.Add(uint64(len(chunk)))
		}
	}
}
