package repair

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// partFor is about how long a part takes, and partKeys how many keys are looked at at once.
	partFor  = 10 * time.Second
	partKeys = 1000
	// maxSuspects ends a part before that, and lackAtOnce is for how many states the other
	// region is asked at once.
	maxSuspects = 1000
	lackAtOnce  = 500
)

// suspect is a state of this region that another one may lack.
type suspect struct {
	machine.Stored
	group cluster.GroupID
	// head is a change of the partition, at or after the one that made the state.
	head uint64
}

// Answer answers another region that compares a table.
func (r *Repairer) Answer(ctx context.Context, t *catalog.Table, remote string, c link.Comparison) (link.Compared, error) {
	r.mu.Lock()
	if r.ctx.Err() != nil {
		r.mu.Unlock()
		return link.Compared{}, storage.Errorf(storage.Unavailable, "the node is shutting down")
	}
	r.tasks.Add(1)
	r.mu.Unlock()
	defer r.tasks.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	return r.part(ctx, t, remote, c)
}

// part is a part of a comparison: sums, or, if some buckets are wanted, what the other region
// lacked of them, and has now. It works a quarter of the time.
func (r *Repairer) part(ctx context.Context, t *catalog.Table, remote string, c link.Comparison) (part link.Compared, err error) {
	if t.Status != catalog.Active || !t.Global.Settled(r.options.Self) {
		return part, storage.Errorf(storage.Unavailable, "table %s is being updated or backfilled in region %s", t.Name, r.options.Self)
	}
	at, from, err := placeOf(t, c.From)
	all, suspects := sums{}, []suspect(nil)
	d := duty.New(ctx.Done())
	for end := time.Now().Add(partFor); err == nil && at < len(t.Partitions); d.Pause() {
		if time.Now().After(end) || len(suspects) >= maxSuspects {
			part.Next = append(binary.AppendUvarint(nil, uint64(t.Partitions[at].Group)), from...)
			break
		}
		q := machine.DigestRequest{From: from, Limit: partKeys, Until: c.Until, Wanted: c.Wanted}
		digest, err := r.options.Tables.Digest(ctx, t.Partitions[at], q)
		if err != nil {
			return part, err
		}
		part.Items += digest.Items
		all.add(digest.Sums)
		lacked, err := r.lacked(ctx, t, remote, r.suspects(t, remote, t.Partitions[at].Group, &digest))
		if err != nil {
			return part, err
		}
		suspects = append(suspects, lacked...)
		if from = digest.Next; from == nil {
			at++
		}
	}
	if err != nil {
		return part, err
	}
	part.Sums = all.encode()
	part.Repaired, err = r.mend(ctx, t, remote, suspects)
	return part, err
}

// placeOf is the partition at which to go on, and where in it.
func placeOf(t *catalog.Table, from []byte) (int, []byte, error) {
	if len(t.Partitions) == 0 {
		return 0, nil, storage.Errorf(storage.Unavailable, "table %s has no partitions yet", t.Name)
	}
	if len(from) == 0 {
		return 0, nil, nil
	}
	id, n := binary.Uvarint(from)
	at := slices.IndexFunc(t.Partitions, func(p *catalog.Partition) bool { return p.Group == cluster.GroupID(id) })
	if n <= 0 || at < 0 {
		return 0, nil, storage.Validationf("the cursor matches no partition of table %s", t.Name)
	}
	return at, from[n:], nil
}

// suspects is the states of a digest that this region has to see to.
func (r *Repairer) suspects(t *catalog.Table, remote string, group cluster.GroupID, d *machine.Digest) (all []suspect) {
	for _, s := range d.States {
		if origin := s.Version.Region; origin == r.options.Self || origin == remote || !t.Global.Members[origin].Present {
			all = append(all, suspect{Stored: s, group: group, head: d.Head})
		}
	}
	return all
}

// lacked asks the other region which states it lacks.
func (r *Repairer) lacked(ctx context.Context, t *catalog.Table, remote string, suspects []suspect) (all []suspect, err error) {
	for some := range slices.Chunk(suspects, lackAtOnce) {
		states := r.shipment(t, remote)
		for i := range some {
			key, err := keyOf(t, some[i].Key)
			if err != nil {
				return nil, err
			}
			states.Add(link.State{Version: some[i].Version, Tombstone: some[i].Tombstone, Item: key})
		}
		lacking, err := r.options.Links[remote].Lack(ctx, &states)
		if err != nil {
			return nil, err
		}
		for _, n := range lacking {
			all = append(all, some[n])
		}
	}
	return all, nil
}

func keyOf(t *catalog.Table, key []byte) (item.Encoded, error) {
	attributes, err := t.DecodeKey(key)
	if err != nil {
		return nil, err
	}
	return item.Encode(attributes), nil
}

// shipment is an empty shipment to a region.
func (r *Repairer) shipment(t *catalog.Table, remote string) link.Shipment {
	return link.Shipment{
		Table: t.Global.ID, SourceJoined: t.Global.Members[r.options.Self].Version, TargetJoined: t.Global.Members[remote].Version,
	}
}
