package antientropy

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	// deliveryTimeout bounds the wait for changes that are in flight.
	deliveryTimeout      = 30 * time.Second
	deliveryPollInterval = 250 * time.Millisecond
	// batchBytes is the size at which a batch is sent.
	batchBytes = limits.ReplicationBatchBytes
)

// resendMissing waits for regular replication to deliver earlier changes, then sends the states that
// the remote region still lacks. It returns how many were accepted.
func (r *Repairer) resendMissing(ctx context.Context, t *catalog.Table, remote string, candidates []candidate) (repaired int, err error) {
	if len(candidates) == 0 {
		return 0, nil
	}
	rounds, err := r.awaitDelivery(ctx, t, remote, candidates)
	if err != nil {
		return 0, err
	}
	// A state that is still missing was either lost, or deleted and its tombstone collected.
	// In the second case this region has the delete too. So a state that is unchanged when
	// reread below was not deleted.
	if candidates, err = r.filterMissing(ctx, t, remote, candidates); err != nil {
		return 0, err
	}
	for group := range rounds {
		s := r.newBatch(t, remote)
		s.Source, s.Turn, s.Repair = uint64(group), rounds[group], true
		n, err := r.resendPartition(ctx, t, remote, s, candidates)
		if repaired += n; err != nil {
			return repaired, err
		}
	}
	return repaired, nil
}

// resendPartition sends the candidates that belong to the source partition of s.
func (r *Repairer) resendPartition(ctx context.Context, t *catalog.Table, remote string, s link.Shipment, candidates []candidate) (repaired int, err error) {
	next := s
	send := func() error {
		if next.Count == 0 {
			return nil
		}
		v, err := r.send(ctx, remote, &next)
		repaired += v.Accepted
		if err == nil && !v.Done {
			err = storage.Errorf(storage.Unavailable, "region %s rejected a repair batch: %s", remote, v.Reason)
		}
		next = s
		return err
	}
	for i := range candidates {
		if uint64(candidates[i].group) != s.Source {
			continue
		}
		now, err := r.options.Tables.Stored(ctx, t, candidates[i].Key, true)
		if err != nil {
			return repaired, err
		}
		if now.Version != candidates[i].Version {
			continue // regular replication sends the newer version
		}
		if ok, err := r.verified(ctx, t, &candidates[i]); err != nil {
			return repaired, err
		} else if !ok {
			continue
		}
		st, err := stateOf(t, candidates[i].Key, &now)
		if err != nil {
			return repaired, err
		}
		next.Add(st)
		if len(next.Body) >= batchBytes {
			if err := send(); err != nil {
				return repaired, err
			}
		}
	}
	return repaired, send()
}

// stateOf returns a stored state as it is sent.
func stateOf(t *catalog.Table, key []byte, s *layout.Record) (st link.State, err error) {
	st = link.State{Version: s.Version, Tombstone: s.Tombstone, Item: s.Item, Saw: s.Saw, Metadata: s.Metadata}
	if s.Tombstone {
		st.Item, err = keyOf(t, key)
	}
	return st, err
}

// verified reports whether a peer that matches its counts has the candidate. On a damaged peer, a deleted
// item may have reappeared.
func (r *Repairer) verified(ctx context.Context, t *catalog.Table, c *candidate) (bool, error) {
	state, err := r.verifiedState(ctx, t, c.Key)
	return state.Version == c.Version, err
}

// verifiedState waits while the peer is being counted.
func (r *Repairer) verifiedState(ctx context.Context, t *catalog.Table, key []byte) (layout.Record, error) {
	for {
		state, err := r.options.Tables.VerifiedState(ctx, t, key)
		if !errors.Is(err, errcode.CountPending) || !loop.Sleep(ctx, deliveryPollInterval) {
			return state, err
		}
	}
}

// send sends a batch and waits for the reply.
func (r *Repairer) send(ctx context.Context, remote string, s *link.Shipment) (link.Verdict, error) {
	type reply struct {
		verdict link.Verdict
		err     error
	}
	replies := make(chan reply, 1)
	r.options.Link(remote).Ship(s, func(v link.Verdict, err error) { replies <- reply{v, err} })
	select {
	case a := <-replies:
		return a.verdict, a.err
	case <-ctx.Done():
		return link.Verdict{}, context.Cause(ctx)
	}
}

// awaitDelivery waits until the remote region has acknowledged each candidate's head, in the
// current replica set. It assigns the candidates to partitions, and returns a GC round that each of
// those had begun by then. Later reads reflect at least that round.
func (r *Repairer) awaitDelivery(ctx context.Context, t *catalog.Table, remote string, candidates []candidate) (map[cluster.GroupID]uint64, error) {
	set := t.Global.ReplicaSetID()
	for end := time.Now().Add(deliveryTimeout); ; {
		statuses, err := r.options.Tables.Progress(ctx, t.Global.ID, remote)
		if err != nil {
			return nil, err
		}
		heads := assignOwners(r.withCurrentPartitions(t), candidates)
		rounds := map[cluster.GroupID]uint64{}
		for _, st := range statuses {
			group := cluster.GroupID(st.Group)
			if head, ok := heads[group]; ok && isStreaming(&st.Status, set) && st.Acked >= head {
				rounds[group] = max(rounds[group], st.Turn)
			}
		}
		if len(rounds) == len(heads) {
			return rounds, nil
		}
		if time.Now().After(end) {
			return nil, storage.Errorf(storage.Unavailable, "timed out waiting for pending changes to reach region %s", remote)
		}
		if !loop.Sleep(ctx, deliveryPollInterval) {
			return nil, context.Cause(ctx)
		}
	}
}

// isStreaming reports whether a sender has finished its backfill for the replica set, and has
// no rollback check pending.
func isStreaming(st *sender.Status, set string) bool {
	return st.Registered && st.Phase == sender.Feed && !st.Asking && st.Set == set
}

// checkCaughtUp returns an error if the remote region lags too far for a useful comparison.
func (r *Repairer) checkCaughtUp(ctx context.Context, t *catalog.Table, remote string) error {
	statuses, err := r.options.Tables.Progress(ctx, t.Global.ID, remote)
	if err != nil {
		return err
	}
	set, ready := t.Global.ReplicaSetID(), map[uint64]bool{}
	for _, st := range statuses {
		ready[st.Group] = ready[st.Group] || isStreaming(&st.Status, set) && st.CaughtUp
	}
	for _, p := range r.withCurrentPartitions(t).Partitions {
		if !ready[uint64(p.Group)] {
			return storage.Errorf(storage.Unavailable, "region %s is still behind", remote)
		}
	}
	return nil
}
