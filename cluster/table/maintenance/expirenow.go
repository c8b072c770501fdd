package maintenance

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
)

// ExpireNow starts the expiry and trimming that are due at a time, without waiting for the next poll.
// It returns the tables that need another call, among those of which this node leads a partition.
func (s *Scheduler) ExpireNow(ctx context.Context, at time.Time) (pending []string) {
	s.Wake()
	for name, table := range s.opts.Catalog.State().Tables {
		for _, p := range table.AllPartitions() {
			if g, ok := s.opts.Group(p.Group); ok && g.IsLeader() && (s.trimNow(ctx, g, at) || hasExpired(table, g, s.opts.lagged(table, at))) {
				pending = append(pending, name)
				break
			}
		}
	}
	return pending
}

// trimNow makes one step of trimming, and reports whether it deleted stream or conflict records.
// Other kinds of record do not count, because a busy partition always has some.
func (s *Scheduler) trimNow(ctx context.Context, g Group, at time.Time) bool {
	before := g.Machine().Meta()
	if due, err := g.Machine().TrimDue(at.UnixMilli()); err != nil || !due {
		return false
	}
	w := worker{opts: &s.opts, group: g}
	_, err := w.propose(ctx, trimCommand(command.TrimRequest{Target: command.TrimExpired}))
	after := g.Machine().Meta()
	return err != nil || after.FirstEvent != before.FirstEvent || after.FirstConflict != before.FirstConflict
}

// hasExpired reports whether a partition may hold items that TTL is about to delete.
func hasExpired(table *catalog.Table, g Group, at time.Time) bool {
	m := g.Machine()
	if table.Expires == "" || table.Loading != nil || frozen(table) || m.Retired() {
		return false
	}
	if has := m.Meta().Settings; has == nil || !has.Backfilled {
		return true // the backfill has not queued all items yet
	}
	due, err := m.Due(at.UnixMilli(), 1)
	return err != nil || len(due) > 0
}
