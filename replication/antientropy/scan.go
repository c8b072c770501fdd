package antientropy

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// pageDuration is the approximate duration of a page, and scanKeys the number of keys per read.
	pageDuration = 10 * time.Second
	scanKeys     = 1000
	// maxCandidates ends a page early. findMissingBatchSize is the number of states per Lack call.
	maxCandidates        = 1000
	findMissingBatchSize = 500
)

// candidate is a local item state that the remote region may lack.
type candidate struct {
	layout.Record
	// group is set by assignOwners.
	group cluster.GroupID
	// head is a change log position at or after the write of the state.
	head uint64
}

// ServeComparison serves a remote region's comparison request.
func (r *Repairer) ServeComparison(ctx context.Context, t *catalog.Table, remote string, c link.Comparison) (link.Compared, error) {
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
	return r.scanPage(ctx, t, remote, c)
}

// scanPage processes one page of a comparison. It returns checksums or, if c.Wanted is set,
// repairs those buckets in the remote region.
func (r *Repairer) scanPage(ctx context.Context, t *catalog.Table, remote string, c link.Comparison) (link.Compared, error) {
	if c.Range != nil && c.Range.KeyOrder != keyOrder(t) {
		return link.Compared{}, nil
	}
	part, sums, err := r.scan(ctx, t, remote, c, math.MaxInt)
	if err != nil {
		return part, err
	}
	if part.Ranged = c.Range != nil; part.Ranged && len(c.Range.Sums) > 0 && part.Next == nil {
		part.Differing = sums.dropMatching(c.Range.Sums)
	}
	part.Sums = sums.encode()
	return part, nil
}

// scan does the work of a page in at most the given number of reads.
func (r *Repairer) scan(ctx context.Context, t *catalog.Table, remote string, c link.Comparison, reads int) (part link.Compared, all checksums, err error) {
	if t.Status != catalog.Active || !t.Global.Settled(r.options.Self) {
		return part, all, storage.Errorf(storage.Unavailable, "table %s is being updated or backfilled in region %s", t.Name, r.options.Self)
	}
	from, err := parseCursor(t, c.From)
	if err != nil {
		return part, all, err
	}
	all, candidates := checksums{}, []candidate(nil)
	var to []byte
	if c.Range != nil {
		to = c.Range.To
	}
	pause := loop.Pace(ctx, r.options.Pace)
	for end := time.Now().Add(pageDuration); ; {
		p, digest, err := r.digest(ctx, t, machine.DigestRequest{From: from, To: to, Limit: scanKeys, Until: c.Until, Wanted: c.Wanted})
		if err != nil {
			return part, all, err
		}
		part.Items += digest.Items
		all.add(digest.Sums)
		missing, err := r.filterMissing(ctx, t, remote, r.candidates(t, remote, &digest))
		if err != nil {
			return part, all, err
		}
		candidates = append(candidates, missing...)
		_ = pause() // if ctx has ended, the next read fails
		if from = digest.Next; from == nil {
			from = p.Hi
		}
		if len(from) == 0 || to != nil && bytes.Compare(from, to) >= 0 {
			break
		}
		if reads--; reads == 0 || time.Now().After(end) || len(candidates) >= maxCandidates {
			part.Next = append(binary.AppendUvarint(nil, uint64(t.Find(from).Group)), from...)
			break
		}
	}
	part.Repaired, err = r.resendMissing(ctx, t, remote, candidates)
	return part, all, err
}

// parseCursor returns the key at which a page begins. A cursor is a group and a key. The group may
// have split since, so it matters only if the key is empty: it then means the start of the group.
func parseCursor(t *catalog.Table, cursor []byte) ([]byte, error) {
	if len(t.Partitions) == 0 {
		return nil, storage.Errorf(storage.Unavailable, "table %s has no partitions yet", t.Name)
	}
	if len(cursor) == 0 {
		return nil, nil
	}
	if key := cursorKey(cursor); key != nil {
		return key, nil
	}
	id, n := binary.Uvarint(cursor)
	for _, p := range t.AllPartitions() {
		if n > 0 && p.Group == cluster.GroupID(id) {
			return p.Lo, nil
		}
	}
	return nil, storage.Validationf("the cursor matches no partition of table %s", t.Name)
}

// candidates returns the states of a digest that this region is responsible for repairing.
func (r *Repairer) candidates(t *catalog.Table, remote string, d *machine.Digest) (all []candidate) {
	for _, s := range d.States {
		for v := range machine.Writes(&s) {
			if v.Region == r.options.Self || v.Region == remote || !t.Global.Members[v.Region].Present {
				all = append(all, candidate{Record: s, head: d.Head})
				break
			}
		}
	}
	return all
}

// filterMissing returns the candidates that the remote region lacks.
func (r *Repairer) filterMissing(ctx context.Context, t *catalog.Table, remote string, candidates []candidate) (all []candidate, err error) {
	for some := candidates; len(some) > 0; {
		states := r.newBatch(t, remote)
		for i := 0; i < min(len(some), findMissingBatchSize) && len(states.Body) < batchBytes; i++ {
			key, err := keyOf(t, some[i].Key)
			if err != nil {
				return nil, err
			}
			states.Add(link.State{Version: some[i].Version, Tombstone: some[i].Tombstone, Item: key, Metadata: some[i].Metadata})
		}
		missingIndexes, err := r.options.Link(remote).Lack(ctx, &states)
		if err != nil {
			return nil, err
		}
		for _, n := range missingIndexes {
			all = append(all, some[n])
		}
		some = some[states.Count:]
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

// newBatch returns an empty replication batch for a region.
func (r *Repairer) newBatch(t *catalog.Table, remote string) link.Shipment {
	return link.Shipment{
		Table: t.Global.ID, SourceJoined: t.Global.Members[r.options.Self].Version, TargetJoined: t.Global.Members[remote].Version,
	}
}
