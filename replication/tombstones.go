package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// collectEvery is how often a node looks for collectable tombstones.
	collectEvery = time.Minute
	// collectItems is the number of keys per scan page.
	collectItems = 1000
)

// collect removes the tombstones that no region needs, from the partitions that this node
// leads, until ctx ends.
func (r *Replicator) collect(ctx context.Context) {
	every := min(collectEvery, r.config.TurnEvery)
	schedule := gcSchedule{every: every, at: map[uint64]gcScan{}}
	for loop.Sleep(ctx, every) {
		groups := r.config.Cluster.State().Groups
		maps.DeleteFunc(schedule.at, func(id uint64, _ gcScan) bool { return groups[cluster.GroupID(id)] == nil })
		for p := range r.led() {
			if !schedule.due(p.partition.Meta(), isLastReplica(p.table, r.config.Self.Region), time.Now()) {
				continue
			}
			if err := r.collectPartition(ctx, p.table, p.group); err != nil && ctx.Err() == nil {
				r.config.Logger.Info("replication: tombstone GC failed, will retry", "table", p.table.Name, "group", p.group, "error", err)
				delete(schedule.at, uint64(p.group))
			}
		}
	}
}

// gcSchedule tracks the last GC scan of each partition, by group.
type gcSchedule struct {
	every time.Duration
	at    map[uint64]gcScan
}

// gcScan is the time of a scan and the GC threshold that it used.
type gcScan struct {
	at        time.Time
	threshold int64
}

const (
	// A partition is scanned after every round if it has more than one tombstone per
	// itemsPerTombstone items. With fewer it is scanned proportionally less often.
	itemsPerTombstone  = 16
	maxCollectInterval = 24 * time.Hour
	// A partition beyond smallPartitionBytes also waits in proportion to its size, as its scan takes longer.
	smallPartitionBytes = 64 << 20
)

// due reports whether to scan a partition now, and if so records the scan.
func (l gcSchedule) due(m layout.Meta, alone bool, now time.Time) bool {
	last, threshold := l.at[m.Group], m.GCRounds.Threshold
	if m.Tombstones == 0 || !alone && threshold == last.threshold {
		return false
	}
	periods := m.Items / m.Tombstones / itemsPerTombstone * max(1, m.Bytes/smallPartitionBytes)
	wait := min(maxCollectInterval/l.every, time.Duration(periods)) * l.every
	if !alone && now.Sub(last.at) < wait {
		return false
	}
	l.at[m.Group] = gcScan{now, threshold}
	return true
}

// isLastReplica reports whether all other replicas of a table were removed. Like forgetAt, it
// requires recorded removals, not just the absence of other members.
func isLastReplica(t *catalog.Table, self string) bool {
	if t.Global == nil || len(t.Global.Members) < 2 {
		return false
	}
	for region, m := range t.Global.Members {
		if m.Present != (region == self) {
			return false
		}
	}
	return true
}

// collectPartition removes the tombstones of one partition.
func (r *Replicator) collectPartition(ctx context.Context, t *catalog.Table, group cluster.GroupID) error {
	pause := loop.Pace(ctx, r.config.PaceTombstoneGC)
	for at := (machine.PageRequest{Limit: collectItems, WithTombstones: true}); ; _ = pause() {
		partition, _, leads := r.lead(group)
		if !leads || ctx.Err() != nil {
			return cmp.Or(ctx.Err(), errors.New("this node no longer leads the partition"))
		}
		if partition.Meta().Tombstones == 0 {
			return nil
		}
		page, err := partition.Scan(at)
		if err != nil {
			return fmt.Errorf("look for tombstones: %w", err)
		}
		threshold := partition.Meta().GCRounds.Threshold
		lastReplica := isLastReplica(t, r.config.Self.Region)
		if now, ok := r.config.Cluster.State().TableByID(t.ID); !lastReplica && (!ok || !now.Global.Settled(r.config.Self.Region)) {
			return nil // a region that is being backfilled may lack them
		}
		gone := slices.DeleteFunc(page.Stored, func(s layout.Record) bool {
			return !s.Tombstone || !lastReplica && s.TombstoneMillis >= threshold
		})
		if len(gone) > 0 {
			if lastReplica {
				// A region may have rejoined in the meantime, and these may be its tombstones.
				if err := r.config.Cluster.Refresh(ctx); err != nil {
					return err
				}
				if now, ok := r.config.Cluster.State().TableByID(t.ID); !ok || !isLastReplica(now, r.config.Self.Region) {
					return nil
				}
			}
			if err := removeTombstones(ctx, partition, gone); err != nil {
				return err
			}
		}
		if !page.More {
			return nil
		}
		at.Lo = append(slices.Clone(page.Last), 0)
	}
}

// removeTombstones proposes the removals concurrently, so that they share log entries.
func removeTombstones(ctx context.Context, p sender.Partition, tombstones []layout.Record) error {
	errs := make([]error, len(tombstones))
	var wg sync.WaitGroup
	for i, s := range tombstones {
		wg.Go(func() {
			result, err := p.Propose(ctx, &command.Command{Kind: command.Forget, Key: s.Key, Version: s.Version})
			if err == nil && result.Err != nil {
				err = result.Err
			}
			errs[i] = err
		})
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err // the other errors are probably the same
		}
	}
	return nil
}
