package machine

import (
	"bytes"
	"math"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// applyImport executes an Import command. Comparing steps puts the batches of all senders into
// one order, so a delayed batch cannot overwrite a later one, or a client's write.
func (a *applier) applyImport(b *command.ImportBatch, res *command.Result) error {
	var at command.ImportCursor
	if a.meta.Import != nil {
		at = *a.meta.Import
	}
	if !at.Done && b.Next.Step == at.Step+1 {
		if res.Err = a.checkImport(b); res.Err != nil {
			return nil
		}
		complete, err := a.importItems(b.Items, res)
		if err == nil && complete {
			complete, err = a.importEvents(b)
		}
		if err != nil {
			return err
		}
		if at.Step++; complete {
			at = b.Next
			at.Key = bytes.Clone(at.Key)
		}
		a.meta.Import, res.Existed, res.Applied = &at, true, complete
	}
	res.Item = at.Append(nil)
	return nil
}

func (a *applier) checkImport(b *command.ImportBatch) *storage.Error {
	if a.meta.Import == nil && (a.meta.Items > 0 || a.meta.NextEvent > 1) || len(a.locks.items) > 0 {
		return storage.Validationf("import: the partition is in use")
	}
	if len(b.Next.Key) > limits.MaxKeyBytes+1 || len(b.Streams) > limits.MaxRetainedStreams {
		return storage.Validationf("import: the cursor or the list of streams is too long")
	}
	if err := a.checkImportItems(b.Items); err != nil {
		return err
	}
	for _, imported := range b.Events {
		if e := journal.ImportedEvent(imported); e.Kind < journal.Inserted || e.Kind > journal.Removed || e.Millis < 0 || e.Millis > maxTime.Millis() ||
			e.Origin != journal.UnknownOrigin && a.level < command.VersionStreamOrigins ||
			e.SequenceMillis != 0 && (!a.hasSequenceTimes() || e.SequenceMillis < e.Millis) ||
			!a.validEventKey(e.Key) || max(len(e.Old), len(e.New)) > a.maxItemBytes() {
			return storage.Validationf("import: invalid stream record")
		}
	}
	if b.FirstEvent == 0 && len(b.Events) == 0 {
		return nil
	}
	if a.meta.Settings == nil || b.FirstEvent == 0 || b.FirstEvent > math.MaxInt64 ||
		max(a.meta.NextEvent, b.FirstEvent)+uint64(len(b.Events)) != b.Next.Event {
		return storage.Validationf("import: the stream records do not follow those of the partition")
	}
	return nil
}

// validEventKey accepts keys outside the partition's range, because the records of an ancestor's
// closed shard are imported too.
func (a *applier) validEventKey(key []byte) bool {
	err := a.checkKey(key)
	return err == nil || err.Kind == storage.WrongPartition && a.level >= command.VersionSplits
}

func (a *applier) checkImportItems(items []command.ImportItem) *storage.Error {
	for _, it := range items {
		if a.checkKey(it.Key) != nil {
			return storage.Validationf("import: invalid key")
		}
		if it.Item == nil {
			continue
		}
		if _, err := it.Item.Size(); err != nil || len(it.Item) > a.maxItemBytes() {
			return storage.Validationf("import: invalid item")
		}
	}
	return nil
}

// importItems writes items until the entry's budget is used up. They get versions of this region,
// which therefore replicates them as its own, and they produce no stream records.
func (a *applier) importItems(items []command.ImportItem, res *command.Result) (complete bool, err error) {
	a.importing = true
	defer func() { a.importing = false }()
	for _, it := range items {
		if a.spent.exhausted() {
			return false, nil
		}
		old, err := a.stored(it.Key)
		if err != nil {
			return false, err
		}
		if res.Seq++; old.Holds(it.Item) {
			continue
		}
		e := effect{action: remove}
		if it.Item != nil {
			e = effect{action: write, item: it.Item}
			e.size, _ = it.Item.Size() // checkImport has read it
		}
		before := a.batch.Bytes()
		if err := a.perform(it.Key, &old, e, new(command.Result)); err != nil {
			return false, err
		}
		a.spent.written += a.batch.Bytes() - before
	}
	return true, nil
}

// importEvents appends stream records under their original numbers. Numbers have no gaps, so it
// first deletes the records that the source no longer has.
func (a *applier) importEvents(b *command.ImportBatch) (complete bool, err error) {
	m := &a.meta
	if b.FirstEvent == 0 {
		return true, nil // the source never had a stream
	}
	if upto := min(b.FirstEvent, m.NextEvent); m.FirstEvent < upto {
		limit := min(upto-m.FirstEvent, uint64(trimBatch-a.trimming.purgedEvents))
		deleted, err := a.journal.DeleteEvents(&a.batch, &a.meta, a.millis, math.MinInt64, int(limit))
		if a.trimming.purgedEvents += deleted; err != nil || m.FirstEvent < upto {
			return false, err
		}
	}
	if m.NextEvent < b.FirstEvent {
		a.journal.SkipEvents(m, b.FirstEvent)
		a.trimming.nextEvent = b.FirstEvent
	}
	for _, e := range b.Events {
		event := journal.ImportedEvent(e)
		a.journal.AppendEvent(&a.batch, &a.meta, a.level, &event)
		a.keepSequenceAfter(event.SequenceMillis)
	}
	if b.Next.Done {
		m.Streams = nil
		for _, s := range b.Streams {
			m.Streams = append(m.Streams, layout.Stream(s))
		}
		journal.ConfigureStream(&a.meta, m.Settings.Stream, a.millis)
	}
	return true, nil
}
