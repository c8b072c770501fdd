package maintenance

import (
	"cmp"
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// current returns the partition's settings if they are the catalog's. It returns nil if there are
// none, or if either the partition or this node's catalog is behind.
func (w *worker) current() *command.Settings {
	if has := w.group.Machine().Meta().Settings; has != nil && has.Epoch == w.want.Epoch {
		return has
	}
	return nil
}

// updateSettings brings the partition, and the backfill in progress, up to the catalog's settings.
func (w *worker) updateSettings(ctx context.Context) error {
	has := w.group.Machine().Meta().Settings
	if !w.hasSettings {
		// Items are in line with no settings. If the partition has some, this node's catalog is behind.
		w.backfill.items.done = w.backfill.items.done || has == nil
		return nil
	}
	if last := cmp.Or(has, &command.Settings{Backfilled: true}); last.Backfilled && last.Epoch < w.want.Epoch {
		// The items are in line with the partition's settings, whichever leader saw to that.
		w.backfill = backfill{settings: *last, items: cursor{done: true}}
	}
	if restarted := w.backfill.retarget(w.want); restarted {
		w.backfilled.Store(0)
	}
	if has != nil && has.Backfilled && has.Epoch == w.want.Epoch {
		// ApplySettings may replace these settings before this worker hears of the next ones. It must
		// remember that the items needed no backfill until then.
		w.backfill.items.done = true
	}
	if has != nil && has.Epoch >= w.want.Epoch && !w.lacksConflictLimit() {
		return nil
	}
	if err := w.configure(ctx, w.want); storage.KindOf(err) != storage.WrongPartition {
		return err
	}
	return nil // a retired partition has taken the retention of its records
}

func (w *worker) configure(ctx context.Context, s command.Settings) error {
	_, err := w.propose(ctx, command.Command{Kind: command.Configure, Settings: s})
	return err
}

// ApplySettings returns nil once every partition of a table has committed the table's settings or
// newer ones. Expiry is decided at apply, so no item expires under an earlier TTL setting after
// that. It sends the settings itself, because a leader's catalog may be behind, but only to
// partitions that are not known to have them.
func (s *Scheduler) ApplySettings(ctx context.Context, table *catalog.Table) error {
	want, ok := table.Settings()
	if !ok {
		return nil
	}
	for {
		changed := s.opts.Catalog.Changed()
		err := s.sendSettings(ctx, table.Partitions, want)
		if storage.KindOf(err) != storage.WrongPartition {
			return err
		}
		// A partition has split, and its children need the settings once they are published.
		if !loop.Wait(ctx, publicationPoll, changed) {
			return storage.Errorf(storage.Unavailable, "a partition of table %s is splitting: %w", table.Name, context.Cause(ctx))
		}
		if table = s.opts.Catalog.State().TableOf(table.ID); table == nil {
			return nil
		}
	}
}

// publicationPoll is how often ApplySettings looks for the children of a retired partition.
const publicationPoll = 100 * time.Millisecond

func (s *Scheduler) sendSettings(ctx context.Context, partitions []*catalog.Partition, want command.Settings) error {
	cmd := command.Command{Kind: command.Configure, Settings: want}
	var writes []dispatch.Write
	for _, p := range partitions {
		if s.appliedEpoch(p.Group) < want.Epoch {
			writes = append(writes, writeTo(p, cmd))
		}
	}
	if len(writes) == 0 {
		return nil
	}
	outcomes := s.opts.Execute(ctx, writes)
	s.mu.Lock()
	defer s.mu.Unlock()
	var first error
	for i, out := range outcomes {
		id, err := writes[i].Target.Group, failure(out)
		if first = cmp.Or(first, err); err == nil {
			s.mu.applied[id] = max(s.mu.applied[id], want.Epoch)
		}
	}
	return first
}

// appliedEpoch is a lower bound of the settings epoch in a partition's range. A retired partition's
// own epoch may be ahead of its children's.
func (s *Scheduler) appliedEpoch(id cluster.GroupID) (epoch uint64) {
	if g, ok := s.opts.Group(id); ok {
		if m := g.Machine().Meta(); m.Settings != nil && !m.Retired() {
			epoch = m.Settings.Epoch
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(epoch, s.mu.applied[id])
}

func writeTo(p *catalog.Partition, cmd command.Command) dispatch.Write {
	return dispatch.Write{Target: dispatch.Target{Group: p.Group, Peers: p.Peers}, Command: &cmd}
}

func failure(out dispatch.Outcome) error {
	if out.Err == nil && out.Result.Err != nil {
		return out.Result.Err
	}
	return out.Err
}
