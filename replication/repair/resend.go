package repair

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	// deliverFor is how long changes get that are still under way.
	deliverFor   = 30 * time.Second
	deliverEvery = 250 * time.Millisecond
	// shipmentBytes is the size at which a shipment goes.
	shipmentBytes = limits.ReplicationBatchBytes
)

// mend ships what another region still lacks when it has all that was changed here before,
// and returns how many states that made a difference for.
func (r *Repairer) mend(ctx context.Context, t *catalog.Table, remote string, suspects []suspect) (repaired int, err error) {
	if len(suspects) == 0 {
		return 0, nil
	}
	heads := map[cluster.GroupID]uint64{}
	for i := range suspects {
		heads[suspects[i].group] = max(heads[suspects[i].group], suspects[i].head)
	}
	turns, err := r.delivered(ctx, t, remote, heads)
	if err != nil {
		return 0, err
	}
	// What the other region lacks by now, it has lost, or deleted and forgotten. The latter
	// is known here: so what is read from here on, and is still the same, was not deleted.
	if suspects, err = r.lacked(ctx, t, remote, suspects); err != nil {
		return 0, err
	}
	for group := range heads {
		s := r.shipment(t, remote)
		s.Source, s.Turn, s.Repair = uint64(group), turns[group], true
		n, err := r.ship(ctx, t, remote, s, suspects)
		if repaired += n; err != nil {
			return repaired, err
		}
	}
	return repaired, nil
}

// ship ships the states of the partition that s is from.
func (r *Repairer) ship(ctx context.Context, t *catalog.Table, remote string, s link.Shipment, suspects []suspect) (repaired int, err error) {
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
	for i := range suspects {
		if uint64(suspects[i].group) != s.Source {
			continue
		}
		now, err := r.options.Tables.Stored(ctx, t, suspects[i].Key, true)
		if err != nil {
			return repaired, err
		}
		if now.Version != suspects[i].Version {
			continue // it is on its way, as anything that was changed
		}
		st := link.State{Version: now.Version, Tombstone: now.Tombstone, Item: now.Item, Saw: now.Saw}
		if now.Tombstone {
			if st.Item, err = keyOf(t, suspects[i].Key); err != nil {
				return repaired, err
			}
		}
		next.Add(st)
		if len(next.Body) >= shipmentBytes {
			if err := send(); err != nil {
				return repaired, err
			}
		}
	}
	return repaired, send()
}

// send ships a shipment, and waits for the verdict.
func (r *Repairer) send(ctx context.Context, remote string, s *link.Shipment) (link.Verdict, error) {
	type answer struct {
		verdict link.Verdict
		err     error
	}
	answers := make(chan answer, 1)
	r.options.Links[remote].Ship(s, func(v link.Verdict, err error) { answers <- answer{v, err} })
	select {
	case a := <-answers:
		return a.verdict, a.err
	case <-ctx.Done():
		return link.Verdict{}, context.Cause(ctx)
	}
}

// delivered waits until another region has all changes of partitions up to some, in the replica
// set that there is. It returns a turn for each that the partition has begun by then: who reads
// there later knows at least what was known in it.
func (r *Repairer) delivered(ctx context.Context, t *catalog.Table, remote string, heads map[cluster.GroupID]uint64) (map[cluster.GroupID]uint64, error) {
	set := t.Global.Set()
	for end := time.Now().Add(deliverFor); ; {
		statuses, err := r.options.Tables.Progress(ctx, t.Global.ID, remote)
		if err != nil {
			return nil, err
		}
		turns := map[cluster.GroupID]uint64{}
		for _, st := range statuses {
			group := cluster.GroupID(st.Group)
			if head, ok := heads[group]; ok && follows(&st.Status, set) && st.Acked >= head {
				turns[group] = max(turns[group], st.Turn)
			}
		}
		if len(turns) == len(heads) {
			return turns, nil
		}
		if time.Now().After(end) {
			return nil, storage.Errorf(storage.Unavailable, "timed out waiting for pending changes to reach region %s", remote)
		}
		select {
		case <-time.After(deliverEvery):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// follows reports whether a sender has shipped all that was there before it began to follow
// changes, for a replica set, and the region has not lost it.
func follows(st *sender.Status, set string) bool {
	return st.Registered && st.Phase == sender.Feed && !st.Asking && st.Set == set
}

// caughtUp makes sure that a comparison with a region makes sense: it is not far behind.
func (r *Repairer) caughtUp(ctx context.Context, t *catalog.Table, remote string) error {
	statuses, err := r.options.Tables.Progress(ctx, t.Global.ID, remote)
	if err != nil {
		return err
	}
	set, ready := t.Global.Set(), map[uint64]bool{}
	for _, st := range statuses {
		ready[st.Group] = ready[st.Group] || follows(&st.Status, set) && st.CaughtUp
	}
	for _, p := range t.Partitions {
		if !ready[uint64(p.Group)] {
			return storage.Errorf(storage.Unavailable, "region %s is still behind", remote)
		}
	}
	return nil
}
