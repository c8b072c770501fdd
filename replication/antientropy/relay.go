package antientropy

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// relayReads is how many items a relay reads at once.
const relayReads = 32

// Relay sends a remote region the writes of third regions that it lacks. If it returns nil, that region
// has all those that this one had at the call, or newer states. It passes each batch's size to sent.
func (r *Repairer) Relay(ctx context.Context, t *catalog.Table, remote string, sent func(items int)) error {
	q := machine.DigestRequest{Limit: scanKeys, Until: math.MaxInt64, Wanted: r.suspectBuckets(ctx, t, remote)}
	for more := len(q.Wanted) > 0; more; more = len(q.From) > 0 {
		page, cancel := context.WithTimeout(ctx, pageTimeout)
		p, digest, err := r.digest(page, t, q)
		if err == nil {
			err = r.relayPage(page, t, remote, &digest, sent)
		}
		cancel()
		if err != nil {
			return err
		}
		if q.From = digest.Next; q.From == nil {
			q.From = p.Hi
		}
	}
	return nil
}

// suspectBuckets returns the buckets that differ, or all if a region has no checksums to offer, as
// while the table is being updated.
func (r *Repairer) suspectBuckets(ctx context.Context, t *catalog.Table, remote string) machine.Buckets {
	members := t.Global.Members
	c := link.Comparison{Table: t.Global.ID, CallerJoined: members[r.options.Self].Version, CalleeJoined: members[remote].Version, Until: math.MaxInt64}
	here := func(ctx context.Context, c link.Comparison) (link.Compared, error) {
		return r.scanPage(ctx, t, remote, c)
	}
	sums := loop.Map([]side{here, r.options.Link(remote).Compare}, func(s side) checksums {
		all, err := s.sum(ctx, c)
		if err != nil {
			r.options.Logger.Debug("repair: relaying without checksums", "table", t.Name, "remote_region", remote, "error", err)
			return nil
		}
		return all
	})
	if sums[0] == nil || sums[1] == nil {
		return slices.Repeat(machine.Buckets{0xff}, machine.DigestBuckets/8)
	}
	return sums[0].differ(sums[1])
}

// side fetches comparison pages from one of the two regions.
type side func(context.Context, link.Comparison) (link.Compared, error)

// sum computes the checksums of a whole table.
func (s side) sum(ctx context.Context, c link.Comparison) (checksums, error) {
	all := checksums{}
	for more := true; more; more = len(c.From) > 0 {
		callCtx, cancel := context.WithTimeout(ctx, pageTimeout)
		part, err := s(callCtx, c)
		cancel()
		if err != nil {
			return nil, err
		}
		some, err := decodeChecksums(part.Sums)
		if err != nil {
			return nil, err
		}
		all.add(some)
		c.From = part.Next
	}
	return all, nil
}

func (r *Repairer) relayPage(ctx context.Context, t *catalog.Table, remote string, d *machine.Digest, sent func(int)) error {
	var plain, merged []candidate
	for _, s := range d.States {
		switch c := (candidate{Record: s, head: d.Head}); {
		case !r.hasThirdWrite(&s, remote):
		case s.Metadata == nil:
			plain = append(plain, c)
		default: // Lack ignores a third region's part of a merged state
			merged = append(merged, c)
		}
	}
	missing, err := r.filterMissing(ctx, t, remote, plain)
	if missing = append(missing, merged...); err != nil || len(missing) == 0 {
		return err
	}
	// The items are read after their GC round is known, so a late batch resurrects nothing.
	rounds, err := r.awaitDelivery(ctx, t, remote, missing)
	if err != nil {
		return err
	}
	keys := map[cluster.GroupID][][]byte{}
	for _, c := range missing {
		keys[c.group] = append(keys[c.group], c.Key)
	}
	for group, round := range rounds {
		empty := r.newBatch(t, remote)
		empty.Source, empty.Turn = uint64(group), round
		if err := r.relayKeys(ctx, t, remote, empty, keys[group], sent); err != nil {
			return err
		}
	}
	return nil
}

func (r *Repairer) hasThirdWrite(s *layout.Record, remote string) bool {
	for v := range machine.Writes(s) {
		if v.Region != r.options.Self && v.Region != remote {
			return true
		}
	}
	return false
}

// relayKeys sends the current states of keys, in copies of an empty batch.
func (r *Repairer) relayKeys(ctx context.Context, t *catalog.Table, remote string, empty link.Shipment, keys [][]byte, sent func(int)) error {
	batch := empty
	flush := func() error {
		full := batch
		if batch = empty; full.Count == 0 {
			return nil
		}
		v, err := r.send(ctx, remote, &full)
		if err != nil {
			return err
		}
		if !v.Done {
			return storage.Errorf(storage.Unavailable, "region %s rejected a batch: %s", remote, v.Reason)
		}
		sent(full.Count)
		return nil
	}
	for some := range slices.Chunk(keys, relayReads) {
		states, err := r.readStates(ctx, t, some)
		if err != nil {
			return err
		}
		for _, st := range states {
			if batch.Add(st); len(batch.Body) >= batchBytes || batch.Count >= findMissingBatchSize {
				if err := flush(); err != nil {
					return err
				}
			}
		}
	}
	return flush()
}

// readStates omits the keys whose tombstones have been collected.
func (r *Repairer) readStates(ctx context.Context, t *catalog.Table, keys [][]byte) ([]link.State, error) {
	states, errs := make([]link.State, len(keys)), make([]error, len(keys))
	var reads sync.WaitGroup
	for i, key := range keys {
		reads.Go(func() { states[i], errs[i] = r.readState(ctx, t, key) })
	}
	reads.Wait()
	return slices.DeleteFunc(states, func(st link.State) bool { return st.Item == nil }), cmp.Or(errs...)
}

// readState prefers a peer that matches its counts, for the reason given at verified.
func (r *Repairer) readState(ctx context.Context, t *catalog.Table, key []byte) (link.State, error) {
	s, err := r.verifiedState(ctx, t, key)
	if err != nil {
		return link.State{}, err
	}
	return stateOf(t, key, &s)
}
