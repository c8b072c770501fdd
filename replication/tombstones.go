package replication

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// collectEvery is how often a node looks for tombstones that nobody needs.
	collectEvery = time.Minute
	// collectItems is how many keys are looked at at once.
	collectItems = 1000
)

// collect removes the tombstones that no region needs, from the partitions that this node
// leads, until ctx ends.
func (r *Replicator) collect(ctx context.Context) {
	every := min(collectEvery, r.config.TurnEvery)
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	looked := looks{every: every, at: map[uint64]look{}}
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		for p := range r.led() {
			if !looked.due(p.partition.Meta(), alone(p.table, r.config.Self.Region), time.Now()) {
				continue
			}
			if err := r.collectAt(ctx, p.table, p.group); err != nil && ctx.Err() == nil {
				r.config.Logger.Info("replication: tombstone GC failed, will retry", "table", p.table.Name, "group", p.group, "error", err)
				delete(looked.at, uint64(p.group))
			}
		}
	}
}

// looks is when partitions were looked at, by their groups.
type looks struct {
	every time.Duration
	at    map[uint64]look
}

// look is when that was, and the time before which tombstones could be forgotten then.
type look struct {
	at     time.Time
	forget int64
}

const (
	// manyTombstones is the part of a partition's keys that makes it worth to look at all
	// of them after each turn. Where there are fewer, it is done as much more seldom.
	manyTombstones = 16
	maxCollect     = 24 * time.Hour
)

// due reports whether a partition is to be looked at now.
func (l looks) due(m machine.Meta, alone bool, now time.Time) bool {
	last, forget := l.at[m.Group], m.Turns.Forget
	if m.Tombstones == 0 || !alone && forget <= last.forget {
		return false
	}
	wait := min(maxCollect, time.Duration(m.Items/m.Tombstones/manyTombstones)*l.every)
	if !alone && now.Sub(last.at) < wait {
		return false
	}
	l.at[m.Group] = look{now, forget}
	return true
}

// alone reports whether a table had replicas in other regions, of which none is
// left. As in forgetAt, departures on record count, and not that there is nobody.
func alone(t *catalog.Table, self string) bool {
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

// collectAt removes the tombstones of one partition.
func (r *Replicator) collectAt(ctx context.Context, t *catalog.Table, group cluster.GroupID) error {
	d := duty.New(ctx.Done())
	for at := (machine.PageRequest{Limit: collectItems, WithTombstones: true}); ; d.Pause() {
		partition, _, leads := r.config.Cluster.Lead(group)
		if !leads || ctx.Err() != nil {
			return nil
		}
		// Before the level is raised there is no way to remove them.
		if m := partition.Meta(); m.Tombstones == 0 || m.Level < command.SecondLevel {
			return nil
		}
		page, err := partition.Scan(at)
		if err != nil {
			return fmt.Errorf("look for tombstones: %w", err)
		}
		forget := partition.Meta().Turns.Forget
		lonely := alone(t, r.config.Self.Region)
		if now, ok := r.config.Cluster.State().TableByID(t.ID); !lonely && (!ok || !now.Global.Settled(r.config.Self.Region)) {
			return nil // a region that is being filled may lack them
		}
		gone := slices.DeleteFunc(page.Stored, func(s machine.Stored) bool {
			return !s.Tombstone || !lonely && s.MadeMillis >= forget
		})
		if len(gone) > 0 {
			if lonely {
				// A region may have come back meanwhile, and these be its deletions.
				if err := r.config.Cluster.Refresh(ctx); err != nil {
					return err
				}
				if now, ok := r.config.Cluster.State().TableByID(t.ID); !ok || !alone(now, r.config.Self.Region) {
					return nil
				}
			}
			if err := forgetAll(ctx, partition, gone); err != nil {
				return err
			}
		}
		if !page.More {
			return nil
		}
		at.Lo = append(slices.Clone(page.Last), 0)
	}
}

// forgetAll removes tombstones, all in as few entries as they fit in.
func forgetAll(ctx context.Context, p sender.Partition, tombstones []machine.Stored) error {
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
			return err // which the others are likely to be, too
		}
	}
	return nil
}
