package machine

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// A partitioned index stores its entries as the items of a hidden table. This file has the rules
// for the partitions of that table and for those of the base table. They hold from
// command.VersionPartitionedIndexes on. See docs/design/partitioned-indexes.md.

// ErrIndexPartitioned refuses a read of the co-located entries of an index that has none. It is
// not storage.Unavailable, which would be retried at the same partition.
var ErrIndexPartitioned = storage.Errorf(storage.ResourceInUse, "the index has moved to partitions of its own")

// applyIndexUpdate executes an UpdateIndex command.
func (a *applier) applyIndexUpdate(u *command.IndexUpdate, res *command.Result) error {
	if u.Complete {
		next := command.IndexState{Complete: true}
		if s := a.meta.IndexState; s != nil {
			next.Sources = s.Sources
		}
		a.meta.IndexState, res.Applied = &next, true
		return nil
	}
	if res.Err = a.checkIndexUpdate(u); res.Err != nil {
		return nil
	}
	source, superseded := a.meta.IndexState.Source(&u.Source)
	if superseded {
		res.Err = storage.Errorf(storage.ResourceInUse, "the index has changes from a successor of partition %d", source.Group)
		return nil
	}
	if source.Updates == u.Source.Updates {
		if source.Updates == 0 && len(a.meta.IndexState.With(source).Append(nil)) > limits.MaxSettingsBytes {
			res.Err = storage.Errorf(storage.LimitExceeded, "the table has too many partitions for a partitioned index")
			return nil
		}
		done, err := a.changeEntries(u.Changes, &source)
		if err != nil {
			return err
		}
		source.Updates++
		source.HeadEpoch, source.HeadSeq = u.Source.HeadEpoch, u.Source.HeadSeq
		a.meta.IndexState = a.meta.IndexState.With(source)
		res.Applied, res.Seq = true, uint64(done)
	}
	res.Item = source.Append(nil)
	return nil
}

func (a *applier) checkIndexUpdate(u *command.IndexUpdate) *storage.Error {
	if a.meta.Settings != nil || len(a.locks.items) > 0 {
		return storage.Validationf("index update: the partition does not belong to an index")
	}
	if max(len(u.Source.Lo), len(u.Source.Hi)) > command.MaxKeySize {
		return storage.Validationf("index update: the range of the source is too long")
	}
	for i, c := range u.Changes {
		if err := a.checkKey(c.Key); err != nil {
			return err
		}
		if c.Seq != 0 && i > 1 && c.Seq <= u.Changes[i-2].Seq {
			return storage.Validationf("index update: records are out of order, or one has more than two changes")
		}
		if c.Item == nil {
			continue
		}
		if _, err := c.Item.Size(); err != nil || len(c.Item) > a.maxItemBytes() {
			return storage.Validationf("index update: invalid item")
		}
	}
	return nil
}

// changeEntries applies changes until the entry's budget is used up, and advances the source. It
// never stops within a record, so an entry that moves within a partition does so atomically.
func (a *applier) changeEntries(changes []command.IndexChange, source *command.IndexSource) (done int, err error) {
	applied := source.Seq
	for i, c := range changes {
		if c.Seq != 0 && c.Seq <= applied {
			continue
		}
		if i > 0 && a.spent.exhausted() && (c.Seq == 0 || c.Seq != changes[i-1].Seq) {
			return i, nil
		}
		source.Seq = max(source.Seq, c.Seq)
		old, err := a.stored(c.Key)
		if err != nil {
			return 0, err
		}
		if old.Holds(c.Item) {
			continue
		}
		e := effect{action: remove}
		if c.Item != nil {
			e = effect{action: write, item: c.Item}
			e.size, _ = c.Item.Size() // checkIndexUpdate has read it
		}
		if err := a.perform(c.Key, &old, e, new(command.Result)); err != nil {
			return 0, err
		}
		a.spent.written += len(c.Key) + len(c.Item)
	}
	return len(changes), nil
}

// servesIndex reports whether the partition's items are the complete entries of an index. Until
// then, an index read fails like that of any index that is not built, also on a peer that is behind.
func servesIndex(m *layout.Meta) bool { return m.IndexState != nil && m.IndexState.Complete }

// throttleForIndex refuses a write while a partitioned index is far behind, because a backlog that
// overflows forces a rebuild. The other half of the limit is for TTL and for locked items.
func (a *applier) throttleForIndex(cmd *command.Command) *storage.Error {
	if cmd.Kind > command.Transact {
		return nil
	}
	for i := range a.recorder.Consumers {
		c := &a.recorder.Consumers[i]
		if uint64(a.recorder.Backlog(c)) > c.MaxBacklog/2 && strings.HasPrefix(c.Name, command.IndexConsumerPrefix) {
			return storage.Errorf(storage.Throttled, "A global secondary index of the table is too far behind. Writes resume when it catches up.")
		}
	}
	return nil
}

// markReturning marks the indexes that are co-located again as building, until a backfill completes.
func (a *applier) markReturning(next *command.Settings) {
	if a.level < command.VersionPartitionedIndexes {
		return
	}
	next.Indexes = slices.Clone(next.Indexes)
	for i := range next.Indexes {
		d := &next.Indexes[i]
		if old := a.meta.Index(d.ID); old != nil && (old.Partitioned || old.Building) {
			d.Building = true
		}
	}
}

// dropEntry is what a write does for a partitioned index. Until all co-located entries are removed,
// the remaining ones must not go stale: the index may return to them.
func (a *applier) dropEntry(entry []byte) {
	if !a.meta.Settings.Backfilled && storable(entry) {
		a.batch.Delete(entry)
	}
}

// ScanAtJournal reads a page of items, with their keys, and the state of the change journal from
// the same commit. The page is empty if the range is outside the partition's.
func (p *Partition) ScanAtJournal(r PageRequest) (Page, *journal.State, error) {
	if err := p.usable(); err != nil {
		return Page{}, nil, err
	}
	view := p.engine.View()
	defer view.Close()
	m, err := layout.ReadMeta(view, p.ks, p.group)
	if err != nil {
		return Page{}, nil, p.readError(err)
	}
	if !m.Contains(m.Lo) { // after a split, the items are the children's
		return Page{}, nil, errWrongPartition()
	}
	recorder, err := p.journal.OpenRecorder(view)
	if err != nil {
		return Page{}, nil, p.readError(err)
	}
	r.WithTombstones = true
	b := pageBuilder{request: &r}
	if err := p.scanItems(view, &r, &b); err != nil {
		return Page{}, nil, err
	}
	return b.page, &recorder.State, p.usable()
}
