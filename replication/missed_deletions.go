package replication

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A rolled-back replica may hold items whose tombstones the others have collected. If those had received a write,
// and have no trace of it, it was deleted. The replica looks for such writes beside its backfill, while it sends
// nothing, and merges a tombstone for each. See docs/design/tombstone-gc.md.

const (
	// deletedOrigin stands for the unknown region in such a tombstone's version. Being no region, it has seen no
	// write, so the merge logs the item as a conflict.
	deletedOrigin = "(deleted)"
	// searchKeys is the number of keys per step, and parallelSearches that of partitions searched at a time.
	searchKeys       = 500
	parallelSearches = 4
	// searchStepTimeout bounds a step, which is then repeated.
	searchStepTimeout = time.Minute
)

// searchKey identifies a search for missed deletions. Another replica set needs a new one: a source may
// have turned out to be rolled back too.
type searchKey struct{ tableID, set string }

// searchMissedDeletions runs the searches of the region while this node is its coordinator, until ctx ends.
func (r *Replicator) searchMissedDeletions(ctx context.Context) {
	c := r.config.Cluster
	due := func() (keys []searchKey) {
		for _, t := range c.State().Tables {
			if t.Global != nil && globaltable.MayHaveMissedDeletions(t.Global, r.config.Self.Region) {
				keys = append(keys, searchKey{t.ID, t.Global.ReplicaSetID()})
			}
		}
		return keys
	}
	leader.Supervise(ctx, c.Coordinator, loop.Wakeups(ctx, reconcileEvery, c.Changed), due, r.searchTable)
}

// deletionsApplied implements globaltable.Options.DeletionsApplied.
func (r *Replicator) deletionsApplied(t *catalog.Table) bool {
	_, ok := r.searched.Load(searchKey{t.ID, t.Global.ReplicaSetID()})
	return ok
}

// deletionSearch is the search of one table.
type deletionSearch struct {
	*Replicator
	searchKey
	removed atomic.Int64
	// warnedOlder says that a source without History has been logged.
	warnedOlder atomic.Bool
}

// searchTable records the end of its search until ctx ends.
func (r *Replicator) searchTable(ctx context.Context, key searchKey) {
	s := &deletionSearch{Replicator: r, searchKey: key}
	t, ok := r.config.Cluster.State().TableByID(key.tableID)
	if !ok {
		return
	}
	var partitions errgroup.Group
	partitions.SetLimit(parallelSearches)
	for _, p := range t.Partitions {
		partitions.Go(func() error { return s.searchRange(ctx, t.Name, p.Lo, p.Hi) })
	}
	if partitions.Wait() != nil {
		return
	}
	if n := s.removed.Load(); n > 0 {
		r.config.Logger.Warn("replication: removed items that were deleted after this region's disks were copied; the conflict log has them", "table", t.Name, "count", n)
	}
	r.searched.Store(key, true)
	defer r.searched.Delete(key)
	<-ctx.Done()
}

// searchRange retries each step until ctx ends.
func (s *deletionSearch) searchRange(ctx context.Context, table string, from, to []byte) error {
	pause, backoff, warned := loop.Pace(ctx, s.config.PaceRepair), loop.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}, time.Now()
	for ctx.Err() == nil {
		next, err := s.step(ctx, from, to)
		if err != nil {
			if time.Since(warned) >= time.Minute && ctx.Err() == nil {
				warned = time.Now()
				s.config.Logger.Warn("replication: failed to look for missed deletions, will retry; the replica stays CREATING", "table", table, "error", err)
			}
			loop.Sleep(ctx, backoff.Next())
			continue
		}
		if from = next; len(from) == 0 || len(to) > 0 && bytes.Compare(from, to) >= 0 {
			return nil
		}
		backoff.Reset()
		_ = pause() // the loop ends with ctx
	}
	return ctx.Err()
}

// allBuckets makes a digest list every key.
var allBuckets = machine.Buckets(bytes.Repeat([]byte{0xff}, machine.DigestBuckets/8))

// step handles the next keys, and returns where to go on. That is empty at the end of the table.
func (s *deletionSearch) step(ctx context.Context, from, to []byte) (next []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, searchStepTimeout)
	defer cancel()
	t, ok := s.config.Cluster.State().TableByID(s.tableID)
	if !ok || t.Global.ReplicaSetID() != s.set {
		return nil, errors.New("the replica set has changed")
	}
	p := t.Find(from)
	q := machine.DigestRequest{From: from, Limit: searchKeys, Until: math.MaxInt64, Wanted: allBuckets}
	if len(to) > 0 {
		q.To = to
	}
	digest, err := s.config.Cluster.Digest(ctx, p, q)
	if err != nil {
		return nil, err
	}
	// A tombstone with merge metadata may hide attributes, which a new item would reveal.
	states := slices.DeleteFunc(digest.States, func(s layout.Record) bool { return s.Tombstone && s.Metadata == nil })
	if len(states) > 0 {
		through, err := s.deletedThrough(ctx, t, states)
		if err == nil {
			err = s.remove(ctx, t, states, through)
		}
		if err != nil {
			return nil, err
		}
	}
	if digest.Next == nil {
		return p.Hi, nil
	}
	return digest.Next, nil
}

// deletedThrough returns, for each key, the time through which its writes are known to be deleted: one
// complete replica has received them, and none has a trace of them.
func (s *deletionSearch) deletedThrough(ctx context.Context, t *catalog.Table, states []layout.Record) ([]hlc.Timestamp, error) {
	sources := slices.DeleteFunc(t.Global.Others(s.config.Self.Region), func(region string) bool {
		return t.Global.Members[region].Status != catalog.ReplicaActive
	})
	through := make([]hlc.Timestamp, len(states))
	if len(sources) > 0 {
		return through, s.queryRegions(ctx, t, sources, states, through)
	}
	// All replicas are rolled back. Each may hold deleted items, so the word of one is enough.
	for _, region := range t.Global.Others(s.config.Self.Region) {
		if globaltable.MayHaveMissedDeletions(t.Global, region) {
			if err := s.queryRegions(ctx, t, []string{region}, states, through); err != nil {
				return nil, err
			}
		}
	}
	return through, nil
}

// queryRegions raises the times in through to those on which some regions agree.
func (s *deletionSearch) queryRegions(ctx context.Context, t *catalog.Table, regions []string, states []layout.Record, through []hlc.Timestamp) error {
	keys := link.Shipment{Table: t.Global.ID, SourceJoined: t.Global.Members[s.config.Self.Region].Version}
	for _, state := range states {
		attributes, err := t.DecodeKey(state.Key)
		if err != nil {
			return err
		}
		keys.Add(link.State{Version: state.Version, Tombstone: true, Item: item.Encode(attributes)})
	}
	traceless, complete := slices.Repeat([]hlc.Timestamp{math.MaxInt64}, len(states)), make([]hlc.Timestamp, len(states))
	for _, region := range regions {
		l := s.Link(region)
		if l == nil {
			return errUnknownRegion(region)
		}
		keys.TargetJoined = t.Global.Members[region].Version
		history, err := l.History(ctx, &keys)
		if errors.Is(err, link.ErrOlder) {
			if !s.warnedOlder.Swap(true) {
				s.config.Logger.Warn("replication: deleted items may return, because another region has not been upgraded",
					"table", t.Name, "remote_region", region, "needed_cluster_version", int(command.VersionMissedDeletions))
			}
			return nil
		} else if err != nil {
			return fmt.Errorf("region %s: %w", region, err)
		}
		for i, oldest := range history.Oldest {
			complete[i] = max(complete[i], history.Complete[i])
			if oldest != 0 {
				traceless[i] = min(traceless[i], oldest-1)
			}
		}
	}
	for i := range through {
		through[i] = max(through[i], min(traceless[i], complete[i]))
	}
	return nil
}

// remove merges a tombstone into each state that has a write from before its time. The partition spares the writes
// that it has taken since the restore.
func (s *deletionSearch) remove(ctx context.Context, t *catalog.Table, states []layout.Record, through []hlc.Timestamp) error {
	var merges []router.TableCommand
	self := s.config.Self.Region
	accepted := globaltable.Accepted(t.Global, self)
	for i, state := range states {
		if through[i] == 0 {
			continue
		}
		key := state.Key
		if state.Metadata != nil { // a digest has only a summary
			var err error
			if state, err = s.config.Cluster.Stored(ctx, t, key, true); err != nil {
				return err
			}
		}
		if accepted && slices.ContainsFunc(slices.Collect(machine.Writes(&state)), func(v hlc.Version) bool { return v.Region == self }) {
			continue // the others may never have had it
		}
		oldest, _, err := machine.OldestWrite(&state)
		if err != nil {
			return err
		}
		if oldest != 0 && oldest < through[i] {
			v := hlc.Version{Time: min(through[i], state.Version.Time.Next()), Region: deletedOrigin}
			merge := &command.Command{Kind: command.Merge, Key: key, Version: v, Saw: []byte{}}
			if s.config.Cluster.State().Region.Level >= command.VersionUnconfirmedWrites {
				merge.Turn = machine.InferredDeletion
			}
			merges = append(merges, router.TableCommand{Table: t, Command: merge})
		}
	}
	var failure error
	for _, out := range s.config.Cluster.ExecuteAll(ctx, merges) {
		switch {
		case out.Err != nil:
			failure = out.Err
		case out.Result.Err != nil:
			failure = storage.Errorf(out.Result.Err.Kind, "merge a tombstone: %v", out.Result.Err)
		case out.Result.Seq != 0:
			s.removed.Add(1)
		}
	}
	return failure
}
