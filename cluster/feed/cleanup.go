package feed

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
)

const (
	// collectInterval separates the two checks that precede a removal. It lets an owner record a new
	// registration, and stale catalogs catch up.
	collectInterval = 30 * time.Second
	// minDiskBudget is the backlog that a node may always hold.
	minDiskBudget = 4 << 20
	// diskGrace is how long a sink has to deliver a backlog beyond the budget. It outlasts a failover.
	diskGrace = 30 * time.Second
)

// collector removes the registrations that nobody wants.
type collector struct {
	runner *Runner
	// unwanted is the result of the previous check.
	unwanted map[registrationID]bool
}

func (c *collector) collect(ctx context.Context, all []registration) {
	before := c.unwanted
	c.unwanted = map[registrationID]bool{}
	for _, g := range all {
		if c.wanted(ctx, &g) {
			continue
		}
		if c.unwanted[g.registrationID] = true; !before[g.registrationID] {
			continue
		}
		if reply, _ := g.execute(ctx, command.JournalRequest{Op: command.JournalRemove}); reply.Applied {
			c.runner.logger(&g).Info("removed an unused journal consumer", "owner", g.region)
		}
	}
}

// wanted is true unless this node knows otherwise.
func (c *collector) wanted(ctx context.Context, g *registration) bool {
	if g.source.Partition == nil && g.peer.Machine().Journal().Parent != 0 {
		return true // this node's catalog may predate the split
	}
	// The owner may be gone for good, so the leader decides these cases.
	if t := g.source.Stored; t == nil || g.region != g.node.Region() && hasLeft(t, g.region) {
		return !g.peer.IsLeader()
	}
	c.runner.mu.Lock()
	k := c.runner.mu.kinds[kindOf(g.name)]
	c.runner.mu.Unlock()
	if !g.responsible || g.source.Table == nil || k == nil || k.Wanted == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	wanted, err := k.Wanted(ctx, g.source)
	return wanted || err != nil
}

// hasLeft reports whether a region has deleted its replica of a strong table, and archived it.
func hasLeft(stored *catalog.Table, region string) bool {
	return stored.Strong != nil && !slices.Contains(stored.Strong.Regions, region) && !stored.HeldBy(region)
}

// diskGuard keeps the journals on this node from taking too much of the remaining space. It acts
// early, because deleted blocks free their space only after a compaction.
type diskGuard struct {
	runner *Runner
	// excess has the backlogs that were beyond the budget at the previous check.
	excess map[registrationID]excess
}

// excess is a backlog at the start of a grace period.
type excess struct {
	since   time.Time
	backlog int64
	// end is the journal's offset in bytes.
	end uint64
}

// DiskBudget returns how many bytes a node may keep for readers that are behind.
func DiskBudget(space engine.Space, spaceState engine.SpaceState) int64 {
	divisor := [...]uint64{engine.Ample: 2, engine.Low: 8, engine.Tight: 32, engine.Full: 32}[spaceState]
	return max(int64(space.Free/divisor), minDiskBudget)
}

// protect gives the budget to the backlogs in the order of sortByBacklog.
func (d *diskGuard) protect(ctx context.Context, all []registration) {
	before := d.excess
	d.excess = map[registrationID]excess{}
	space, spaceState := d.runner.opts.Space()
	if len(all) == 0 || space.Total == 0 {
		return
	}
	budget := DiskBudget(space, spaceState)
	sortByBacklog(all)
	// The consumers of a partition share its blocks.
	kept := map[*group.Group]int64{}
	for _, g := range all {
		if more := g.backlog - kept[g.peer]; more <= budget {
			budget -= more
			kept[g.peer] = g.backlog
		} else if g.peer.Fresh(staleAfter) {
			d.excess[g.registrationID] = d.reduce(ctx, &g, before[g.registrationID])
		}
	}
}

// sortByBacklog puts the accounts with the smallest totals first, and within an account the smallest backlogs.
// An account then gains nothing from spreading its backlog over many partitions.
func sortByBacklog(all []registration) {
	largest, totals := map[*group.Group]int64{}, map[string]int64{}
	for _, g := range all {
		if more := g.backlog - largest[g.peer]; more > 0 {
			largest[g.peer] = g.backlog
			totals[g.member()] += more
		}
	}
	slices.SortFunc(all, func(a, b registration) int {
		return cmp.Or(cmp.Compare(totals[a.member()], totals[b.member()]), cmp.Compare(a.backlog, b.backlog))
	})
}

// reduce requests the delivery of a backlog, since the node that delivers it may have plenty of
// space and be in no hurry. A drop affects all peers, so it is left for a sink that falls behind.
func (d *diskGuard) reduce(ctx context.Context, g *registration, e excess) excess {
	cursor := g.consumer.Cursor.Bytes
	if e.since.IsZero() || cursor >= e.end || g.backlog < e.backlog {
		e = excess{since: time.Now(), backlog: g.backlog, end: cursor + uint64(g.backlog)}
	}
	if time.Since(e.since) < diskGrace {
		if g.consumer.Flush <= g.consumer.Resolved { // a failure is repeated at the next check
			_, _ = g.execute(ctx, command.JournalRequest{Op: command.JournalFlush, Millis: g.node.Now().UnixMilli()})
		}
		return e
	}
	drop := command.JournalRequest{Op: command.JournalDrop, Gap: command.GapDiskSpace, Revision: g.consumer.Revision}
	if reply, _ := g.execute(ctx, drop); reply.Applied {
		d.runner.logger(g).Warn("dropped a journal backlog because disk space is low", "bytes", g.backlog)
	}
	return e
}
