package maintenance

import (
	"context"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A deleted table's stream is evicted from a partition where it holds at least evictBytes, once
// the partition's disks have been too full for writes for evictAfter.
const (
	evictAfter = 15 * time.Second
	evictBytes = 16 << 20
)

// deletedFence stays on the partitions of a deleted table. A node with a stale catalog still routes
// requests to them, and must neither acknowledge a write nor report an item as missing. It is a read
// fence, because other fences would also refuse the deletions that empty the partition.
const deletedFence = machine.ReadFencePrefix + "deleted"

// emptyDeleted frees the items and the change log of a deleted table whose partitions are kept for
// its stream. The table's final settings have closed the stream, so it records none of this.
func (w *worker) emptyDeleted(ctx context.Context) (bool, error) {
	if !w.deleted || w.table.Held() {
		return false, nil
	}
	m := w.group.Machine()
	if _, fenced := m.Consumers()[deletedFence]; !fenced && !m.Retired() {
		// This must commit before other fences, such as that of a drain, are removed.
		fence := command.ConsumerChange{Op: command.Register, Name: deletedFence}
		if _, err := w.propose(ctx, command.Command{Kind: command.Consumer, Consumer: fence}); err != nil {
			return false, err
		}
	}
	var cmds []command.Command
	for name := range m.Consumers() {
		if strings.HasPrefix(name, machine.ReadFencePrefix) {
			continue
		}
		cmds = append(cmds, command.Command{Kind: command.Consumer, Consumer: command.ConsumerChange{Op: command.Remove, Name: name}})
	}
	for _, c := range m.Journal().Consumers { // they must not see the deletions either
		cmds = append(cmds, command.Command{Kind: command.Journal, Journal: &command.JournalRequest{Op: command.JournalRemove, Region: c.Region, Name: c.Name}})
	}
	if _, err := w.propose(ctx, cmds...); err != nil || m.Retired() || m.Meta().Emptied {
		return false, err
	}
	if !w.purged {
		applied, err := w.propose(ctx, command.Command{Kind: command.PurgeItems})
		if w.purged = err == nil; err != nil || applied > 0 {
			return false, err
		}
		w.opts.Logger.Info("deleting the items of a deleted table one by one, because a transaction has left locks", "table", w.table.Name, "group", w.id)
	}
	if m.Meta().Items <= w.undeletable {
		return false, nil
	}
	if _, err := w.advance(ctx, &w.emptying, command.Command{Kind: command.Delete}); err != nil || !w.emptying.done {
		return true, err
	}
	if w.emptying = (cursor{}); m.Locked() {
		w.undeletable = m.Meta().Items // nothing releases the locks of a deleted table
	}
	return false, nil
}

// evictStream purges a deleted table's stream while full disks block the writes of other tables.
// Without it, deleting the table that filled a disk would free nothing for up to seven days.
// Streams of existing tables are never evicted.
func (w *worker) evictStream(ctx context.Context) (bool, error) {
	if !w.deleted || !w.group.OutOfSpace() {
		w.fullSince, w.evicting = time.Time{}, false
		return false, nil
	}
	if w.fullSince.IsZero() {
		w.fullSince = time.Now()
	}
	if !w.evicting {
		m := w.group.Machine().Meta()
		if m.EventBytes < evictBytes || time.Since(w.fullSince) < evictAfter {
			return false, nil
		}
		w.opts.Logger.Warn("disks are full: purging the stream of a deleted table before its retention ends",
			"table", w.table.Name, "group", w.id, "records", m.NextEvent-m.FirstEvent, "bytes", m.EventBytes)
	}
	finished, err := w.propose(ctx, trimCommand(command.TrimRequest{Target: command.PurgeStream}))
	w.evicting = finished == 0
	return w.evicting, err
}
