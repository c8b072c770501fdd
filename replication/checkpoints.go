package replication

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// This file takes checkpoints of this region's replicas for the senders of other regions.

const (
	// MarkTimeout bounds a leader's work for one checkpoint.
	MarkTimeout = 3 * time.Second
	// Every remote partition asks about all local ones. The pause between two rounds lets requests share one.
	roundPausePerPartition = 50 * time.Millisecond
	maxRoundPause          = 500 * time.Millisecond
)

// MarkQuery selects the senders of a global table toward a region, for one membership of either side.
type MarkQuery struct {
	Table        string      `json:"Table"`
	Remote       string      `json:"Remote"`
	SelfJoined   hlc.Version `json:"SelfJoined"`
	RemoteJoined hlc.Version `json:"RemoteJoined"`
}

// markRound collects the marks of all partitions. Once done is closed, replica is nil if any is missing.
type markRound struct {
	done    chan struct{}
	replica checkpoint.Replica
}

func newMarkProcess() uint64 { return rand.Uint64() }

// Checkpoint serves link.Link.Checkpoint.
func (h handler) Checkpoint(ctx context.Context, from string, s *link.Shipment, previous checkpoint.Checkpoint) (checkpoint.Checkpoint, checkpoint.Result, error) {
	r := h.r
	if r.config.NoCheckpoints {
		return "", checkpoint.Unsupported, nil
	}
	round := r.joinMarkRound(MarkQuery{Table: s.Table, Remote: from, SelfJoined: s.TargetJoined, RemoteJoined: s.SourceJoined})
	select {
	case <-round.done:
	case <-ctx.Done():
		return "", 0, ctx.Err()
	}
	if round.replica == nil {
		_, err := r.receiver.Admit(from, s)
		return "", 0, cmp.Or(err, fmt.Errorf("a partition in %s has no leader, or is starting", r.config.Self.Region))
	}
	result, err := round.replica.Verify(previous)
	return round.replica.Checkpoint(), result, err
}

// joinMarkRound returns a round that starts after the call.
func (r *Replicator) joinMarkRound(q MarkQuery) *markRound {
	r.mu.Lock()
	defer r.mu.Unlock()
	round, running := r.mu.markRounds[q]
	if round != nil {
		return round
	}
	round = &markRound{done: make(chan struct{})}
	if r.ctx.Err() != nil {
		close(round.done)
		return round
	}
	if r.mu.markRounds[q] = round; !running {
		r.tasks.Go(func() { r.runMarkRounds(q) })
	}
	return round
}

// runMarkRounds returns once no request is waiting.
func (r *Replicator) runMarkRounds(q MarkQuery) {
	for round := r.nextMarkRound(q); round != nil; round = r.nextMarkRound(q) {
		var partitions int
		round.replica, partitions = r.collectMarks(q)
		close(round.done)
		loop.Sleep(r.ctx, min(time.Duration(partitions)*roundPausePerPartition, maxRoundPause))
	}
}

func (r *Replicator) nextMarkRound(q MarkQuery) *markRound {
	r.mu.Lock()
	defer r.mu.Unlock()
	round := r.mu.markRounds[q]
	if r.mu.markRounds[q] = nil; round == nil {
		delete(r.mu.markRounds, q)
	}
	return round
}

// collectMarks also returns how many partitions have replied.
func (r *Replicator) collectMarks(q MarkQuery) (checkpoint.Replica, int) {
	var all []checkpoint.Partition
	for some, err := range r.config.Cluster.AskMarks(r.ctx, q) {
		if err != nil {
			continue
		}
		all = append(all, some...)
		if replica, ok := checkpoint.Assemble(all); ok {
			return replica, len(all) // without waiting for a node that is down
		}
	}
	return nil, len(all)
}

// ServeMarks serves Cluster.AskMarks for the partitions that this node leads. It does not block.
func (r *Replicator) ServeMarks(q MarkQuery, reply func([]checkpoint.Partition, error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		reply(nil, storage.Errorf(storage.Unavailable, "replication is not running on this node"))
		return
	}
	var senders []*running
	for at, s := range r.mu.senders {
		g := s.table.Global
		if g.ID == q.Table && at.remote == q.Remote && g.Members[q.Remote].Version == q.RemoteJoined && g.Members[r.config.Self.Region].Version == q.SelfJoined {
			senders = append(senders, s)
		}
	}
	r.tasks.Go(func() { reply(slices.Concat(loop.Map(senders, r.mark)...), nil) })
}

// mark returns the report of a sender's partition, or nothing if it cannot be known to be current.
func (r *Replicator) mark(s *running) []checkpoint.Partition {
	ctx, cancel := context.WithTimeout(r.ctx, MarkTimeout)
	defer cancel()
	group := cluster.GroupID(s.partition.ID())
	var history checkpoint.History
	err := r.config.Cluster.ConfirmLeader(ctx, group)
	if err == nil {
		history, err = s.Mark(ctx)
	}
	if _, term, leads := r.lead(group); err != nil || !leads || term != s.term {
		r.config.Logger.Debug("replication: failed to mark a partition for a checkpoint", "table", s.table.Name, "group", group, "error", err)
		return nil
	}
	meta := s.partition.Meta()
	return []checkpoint.Partition{{Lo: meta.Lo, Hi: meta.Hi, Process: r.markProcess, History: history}}
}
